//! Twins, for back ends.

use roost_model::twin::TwinDocument;
use roost_model::{ETag, Identity, IdentityRecord, Status, Twin};

use super::HubClient;
use crate::wire::error::HubError;
use crate::wire::twin::{ChangeTwin, ReadTwin, TwinChange, TwinRecord, decode_twin};

/// A twin with its identity's state in the registry.
#[derive(Debug, Clone, PartialEq)]
pub struct TwinView {
    /// The twin's identity.
    pub record: IdentityRecord,
    /// The device's status, also in a module's twin.
    pub status: Status,
    /// Whether it has a session.
    pub connected: bool,
    /// Messages that wait in its queue.
    pub waiting: u32,
    /// The twin itself.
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
        view(self.ask(self.home(identity)?, request).await?)
    }

    /// Changes tags and desired properties, both or neither. A connected device that is subscribed is
    /// told.
    ///
    /// # Errors
    /// 404001 or 404010 when there is no such identity, 412001 when the precondition fails, 413001
    /// when a section would be larger than it may, 503001 while the device moves to another hub.
    pub async fn update_twin(
        &self,
        identity: &Identity,
        change: TwinChange,
    ) -> Result<TwinView, HubError> {
        let request = ChangeTwin {
            identity: identity.clone(),
            change,
        };
        view(self.ask(self.home(identity)?, request).await?)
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
