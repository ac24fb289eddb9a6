//! Ends the sessions that rely on a revoked policy, key or authority.
//!
//! ```text
//!  change in the meta group ─► every node's settings ─► every leader revalidates its sessions
//!                                                          │ a session's credential is revoked
//!                                                          ▼
//!                                          Detach in the log ─► its edge cuts the connection
//! ```
//!
//! A leader revalidates its sessions when its term begins, when the settings change, and on request
//! of the node that changed them. The change is acknowledged once every partition has been
//! revalidated.

use std::time::Duration;

use futures::{StreamExt as _, stream};
use roost_cluster::MetaState;
use roost_model::{
    AuthScope, Authentication, ConnectionEpoch, ErrorCode, Grant, Identity, IdentityRecord, NodeId,
};
use roost_partition::{Detach, DetachReason, Detached, SessionState};

use super::{Leadership, ServeAtLeader};
use crate::node::metrics;
use crate::node::revocation::await_revision;
use crate::wire::error::{Refused, damaged};
use crate::wire::request::Answer;
use crate::wire::revocation::RevalidateSessions;
use crate::wire::session::CloseReason;

/// Sessions that one leader ends at the same time.
const AT_ONCE: usize = 64;
/// The pause after a failed revalidation.
const RETRY: Duration = Duration::from_secs(1);

impl ServeAtLeader for RevalidateSessions {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        if !await_revision(&leadership.context, self.revision).await {
            return Err(Refused::NotLeader(None));
        }
        // A deposed leader must not answer for its successor.
        leadership.barrier().await?;
        revalidate_sessions(leadership).await
    }
}

/// Duty: revalidates the sessions when the term begins and whenever the hub's settings change.
pub(super) async fn revalidate_on_change(leadership: Leadership) {
    let mut meta = leadership.context.meta.clone();
    let id = leadership.context.hub.id();
    let revision_in = |meta: &MetaState| meta.units.get(&id).map(|hub| hub.settings.revision);
    loop {
        let revision = revision_in(&meta.borrow_and_update());
        // A task of its own: a session that is detached as the term ends must still be closed at its edge.
        let leader = leadership.clone();
        let pass = tokio::spawn(async move { revalidate_sessions(&leader).await });
        if let Err(refused) = pass.await.unwrap_or(Err(Refused::Unknown)) {
            let partition = leadership.partition();
            tracing::debug!(%partition, ?refused, "sessions were not revalidated");
            tokio::time::sleep(RETRY).await;
            continue;
        }
        let changed = meta.wait_for(|meta| revision_in(meta) != revision);
        if changed.await.is_err() {
            return;
        }
    }
}

/// Ends the sessions that this node's current settings do not grant. Returns when their edges have
/// closed them or are unreachable.
async fn revalidate_sessions(leadership: &Leadership) -> Result<(), Refused> {
    let revoked_sessions = revoked_sessions(leadership)?;
    let endings = revoked_sessions
        .into_iter()
        .map(|(identity, epoch, edge)| revoke_session(leadership, identity, epoch, edge));
    let mut endings = stream::iter(endings).buffer_unordered(AT_ONCE);
    while let Some(ended) = endings.next().await {
        ended?;
    }
    Ok(())
}

fn revoked_sessions(
    leadership: &Leadership,
) -> Result<Vec<(Identity, ConnectionEpoch, NodeId)>, Refused> {
    let settings = leadership.settings().ok_or(Refused::NotLeader(None))?;
    let trust = leadership.context.trust.of(&settings);
    let resting = leadership
        .reader()
        .sessions_where(|session| session.grant != Grant::Own)
        .map_err(|_| Refused::Unknown)?;
    Ok(resting
        .into_iter()
        .filter(|(_, session)| !settings.grants(&session.grant, &trust))
        .map(|(identity, session)| (identity, session.epoch, session.node))
        .collect())
}

/// Ends the sessions of modules that rely on a credential which their device no longer has. Await it
/// before acknowledging changes of these devices.
pub(crate) async fn end_modules_without_key(
    leadership: &Leadership,
    devices: &[IdentityRecord],
) -> Result<(), Refused> {
    let reader = leadership.reader();
    let devices = devices.iter().filter(|one| !one.identity.is_module());
    for device in devices {
        let modules = reader.modules(&device.identity.device).map_err(damaged)?;
        for identity in modules.into_iter().map(|module| module.identity) {
            let Some(session) = reader.session(&identity) else {
                continue;
            };
            if session.auth.scope == AuthScope::Device && !has_credential(device, &session) {
                // The change itself is in the log: to do it again would not be the same.
                let ended = revoke_session(leadership, identity, session.epoch, session.node).await;
                ended.map_err(|_| Refused::Unknown)?;
            }
        }
    }
    Ok(())
}

/// False for a thumbprint, as the session does not record which one it matched: the agent connects again.
fn has_credential(device: &IdentityRecord, session: &SessionState) -> bool {
    match &device.authentication {
        Authentication::Sas(keys) => session.key.is_some_and(|key| keys.have(key)),
        Authentication::CertificateAuthority => matches!(session.grant, Grant::Authority(_)),
        _ => false,
    }
}

async fn revoke_session(
    leadership: &Leadership,
    identity: Identity,
    epoch: ConnectionEpoch,
    edge: NodeId,
) -> Result<(), Refused> {
    let detach = Detach {
        identity: identity.clone(),
        epoch,
        why: DetachReason::Revoked,
    };
    let outcome = leadership.propose(detach).await?;
    if matches!(outcome, Detached::Ended { .. }) {
        metrics::session_revoked(&leadership.context.hub);
        tracing::info!(%identity, "a session is ended: its credential was revoked");
    }
    let reason = CloseReason::Revoked(ErrorCode::IotHubUnauthorized);
    leadership
        .close_session(edge, identity, epoch, reason)
        .await;
    Ok(())
}
