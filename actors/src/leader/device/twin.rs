//! Reads a device's twin, and changes it for a back end. The device's own changes are in [`super::reports`].

use std::sync::Arc;

use roost_model::twin::TwinLimits;
use roost_model::{ErrorCode, IdentityRecord, Twin};
use roost_partition::{SessionState, UpdateTwin};

use crate::leader::Leadership;
use crate::leader::connection::ConnectionState;
use crate::leader::desired::notify_desired;
use crate::leader::twin_size::ProposedChange;
use crate::node::metrics;
use crate::wire::error::{Refused, not_found, storage_error};
use crate::wire::request::Answer;
use crate::wire::twin::{ChangeTwin, FetchOwnTwin, ReadTwin, TwinRecord};

/// Returns the twin with its tags, for a back end.
pub(super) async fn read(leadership: Leadership, request: ReadTwin) -> Answer<ReadTwin> {
    let identity = &request.identity;
    leadership.barrier().await?;
    let (record, session) = leadership
        .identity_with_session(identity)?
        .ok_or_else(|| not_found(identity))?;
    let twin = leadership.reader().twin(identity).map_err(storage_error)?;
    document(&leadership, record, session, &twin)
}

/// Changes tags and desired properties, and notifies the device of the latter.
pub(super) async fn change(leadership: Leadership, request: ChangeTwin) -> Answer<ChangeTwin> {
    let ChangeTwin { identity, change } = request;
    let operation = UpdateTwin {
        identity: identity.clone(),
        precondition: change.precondition,
        replace: change.replace,
        tags: change.tags,
        desired: change.desired,
        limits: TwinLimits::from(&leadership.context.limits()),
    };
    let proposed = ProposedChange::of_update(&operation);
    let outcome = leadership.try_propose(operation).await?;
    let updated = outcome.map_err(|rejection| proposed.refusal(&leadership, rejection))?;
    metrics::twin_updated_by_backend(&leadership.context.hub);
    if let Some(change) = updated.desired {
        notify_desired(&leadership, identity, change);
    }
    let session = leadership.reader().session(&updated.record.identity);
    document(&leadership, updated.record, session, &updated.twin)
}

/// Returns the twin to the device's current session.
pub(super) async fn read_own(
    leadership: Leadership,
    connection: Arc<ConnectionState>,
    request: FetchOwnTwin,
) -> Answer<FetchOwnTwin> {
    leadership.barrier().await?;
    if connection.session().map(|session| session.epoch) != Some(request.epoch) {
        return Err(superseded());
    }
    let twin = leadership.reader().twin(&request.identity);
    Ok(bytes(&twin.map_err(storage_error)?))
}

fn document(
    leadership: &Leadership,
    mut record: IdentityRecord,
    session: Option<SessionState>,
    twin: &Twin,
) -> Result<TwinRecord, Refused> {
    if let Some(session) = &session {
        session.complete(&mut record);
    }
    let reader = leadership.reader();
    let waiting = reader
        .queue_depth(&record.identity)
        .map_err(storage_error)?;
    let status = record.effective_status(|device| leadership.identity(device))?;
    let connected = session.is_some() || reader.complete_from_clients(&mut record);
    Ok(TwinRecord {
        status,
        connected,
        waiting,
        twin: bytes(twin),
        record,
    })
}

fn bytes(twin: &Twin) -> Option<Vec<u8>> {
    twin.bytes().map(|bytes| bytes.to_vec())
}

fn superseded() -> Refused {
    Refused::rejected(
        ErrorCode::ConnectionForcefullyClosedOnNewConnection,
        "another session has taken this one's place",
    )
}
