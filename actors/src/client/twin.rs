//! Twins, for back ends.

use roost_model::twin::TwinDocument;
use roost_model::{ETag, Identity, IdentityRecord, Status, Twin};

use super::HubClient;
use crate::wire::error::HubError;
use crate::wire::twin::{ChangeTwin, ReadTwin, TwinChange, TwinRecord, decode_twin};

/// A twin with its identity's state in the registry.
#[derive(Debug, Clone, PartialEq)]
pub struct TwinView {
    pub record: IdentityRecord,
    /// The device's status. For a module, this is the status of its device.
    pub status: Status,
    /// Whether the identity has a session.
    pub connected: bool,
    /// The number of queued cloud-to-device messages.
    pub waiting: u32,
    pub twin: Twin,
}

impl TwinView {
    /// The document for back ends, ready to be written as JSON.
    pub fn document(&self) -> TwinDocument<'_> {
        TwinDocument {
            twin: self.twin.view(),
            record: &self.record,
            status: self.status,
            connected: self.connected,
            cloud_to_device_messages: self.waiting,
        }
    }

    /// The twin's entity tag.
    pub fn etag(&self) -> ETag {
        self.twin.view().etag
    }
}

impl HubClient {
    /// Reads a twin, linearizably.
    ///
    /// # Errors
    /// 404001 or 404010 when there is no such identity.
    pub async fn twin(&self, identity: &Identity) -> Result<TwinView, HubError> {
        let request = ReadTwin {
            identity: identity.clone(),
        };
        view(self.ask(self.try_partition_of(identity)?, request).await?)
    }

    /// Atomically updates tags and desired properties, and notifies the device if it is subscribed.
    ///
    /// # Errors
    /// 404001 or 404010 for an unknown identity, 412001 if the precondition fails, 413001 if a section would exceed its
    /// size limit, 503001 while the device moves to another hub.
    pub async fn update_twin(
        &self,
        identity: &Identity,
        change: TwinChange,
    ) -> Result<TwinView, HubError> {
        let request = ChangeTwin {
            identity: identity.clone(),
            change,
        };
        view(self.ask(self.try_partition_of(identity)?, request).await?)
    }
}

fn view(document: TwinRecord) -> Result<TwinView, HubError> {
    Ok(TwinView {
        twin: decode_twin(document.twin)?,
        record: document.record,
        status: document.status,
        connected: document.connected,
        waiting: document.waiting,
    })
}
