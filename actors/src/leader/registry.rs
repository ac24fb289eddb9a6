//! The registry at a partition's leader. This module serves reads; its submodules serve writes.

mod bulk;
mod children;
mod identity;
mod keys;

use futures::future::join_all;
use roost_model::{ErrorCode, IdentityRecord};
use roost_partition::{EndedSession, Reader};

use super::{Leadership, ServeAtLeader};
use crate::node::offload;
use crate::wire::error::{Refused, not_found, storage_error};
use crate::wire::registry::{
    IdentityView, ListDevices, ListModules, ReadIdentity, ReadStatistics, RegistryStatistics,
};
use crate::wire::request::Answer;
use crate::wire::session::CloseReason;
pub(super) use identity::{create_identity, delete_identity, update_identity};

impl ServeAtLeader for ReadIdentity {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership.barrier().await?;
        let found = leadership.identity_with_session(&self.identity)?;
        let (mut record, session) = found.ok_or_else(|| not_found(&self.identity))?;
        let waiting = leadership
            .reader()
            .queue_depth(&self.identity)
            .map_err(storage_error)?;
        let connected = session.is_some() || leadership.reader().complete_from_clients(&mut record);
        Ok(IdentityView::new(record, connected, waiting))
    }
}

impl ServeAtLeader for ListDevices {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership.barrier().await?;
        let reader = leadership.reader().clone();
        let limit = self.limit as usize;
        let list = move || {
            let records = reader
                .devices(self.after.as_ref(), limit)
                .map_err(storage_error)?;
            records
                .into_iter()
                .map(|record| identity_view(&reader, record))
                .collect()
        };
        offload::run(limit, list).await?
    }
}

impl ServeAtLeader for ListModules {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership.barrier().await?;
        leadership.registered(&self.device)?;
        let reader = leadership.reader();
        let records = reader.modules(&self.device.device).map_err(storage_error)?;
        records
            .into_iter()
            .map(|record| identity_view(reader, record))
            .collect()
    }
}

impl ServeAtLeader for ReadStatistics {
    const IS_SERVED_AT_STANDBY: bool = true;

    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership.barrier().await?;
        let counts = leadership.reader().statistics();
        Ok(RegistryStatistics {
            total_devices: counts.total,
            enabled_devices: counts.enabled,
            disabled_devices: counts.disabled,
            connected_devices: counts.connected,
            total_modules: counts.modules,
        })
    }
}

fn identity_view(reader: &Reader, mut record: IdentityRecord) -> Result<IdentityView, Refused> {
    let connected =
        reader.session(&record.identity).is_some() || reader.complete_from_clients(&mut record);
    let waiting = reader
        .queue_depth(&record.identity)
        .map_err(storage_error)?;
    Ok(IdentityView::new(record, connected, waiting))
}

/// Closes revoked sessions, each with the error code to send to its device. Returns when their edges
/// have confirmed it or are unreachable.
async fn close_revoked(leadership: &Leadership, ended: Vec<(EndedSession, ErrorCode)>) {
    let closing = ended.into_iter().map(|(session, code)| {
        let reason = CloseReason::Revoked(code);
        leadership.close_session(session, reason)
    });
    join_all(closing).await;
}

fn with_code(ended: Vec<EndedSession>, code: ErrorCode) -> Vec<(EndedSession, ErrorCode)> {
    ended.into_iter().map(|session| (session, code)).collect()
}
