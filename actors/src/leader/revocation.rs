//! Ends the sessions that rely on a revoked policy, key or CA.
//!
//! ```text
//!  change in the meta group ─► every node's settings ─► every leader revalidates its sessions
//!                                                          │ a session's credential is revoked
//!                                                          ▼
//!                                          Detach in the log ─► its edge closes the connection
//! ```
//!
//! A leader revalidates its sessions when its term begins, when the settings change, and on request
//! of the node that changed them. The change is acknowledged once every partition has been
//! revalidated.

use std::time::Duration;

use roost_cluster::MetaState;
use roost_model::{AuthScope, Authentication, Grant, IdentityRecord};
use roost_partition::{EndedSession, SessionState};

use super::ending::revoke_sessions;
use super::login::store_retained_limits;
use super::{Leadership, ServeAtLeader};
use crate::node::revocation::await_revision;
use crate::wire::error::{Refused, storage_error};
use crate::wire::request::Answer;
use crate::wire::revocation::RevalidateSessions;

/// Backoff after a failed revalidation.
const RETRY_BACKOFF: Duration = Duration::from_secs(1);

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

/// Leader task: revalidates the sessions when the term begins and whenever the hub's settings change.
pub(super) async fn revalidate_on_change(leadership: Leadership) {
    let mut meta = leadership.context.meta.clone();
    let id = leadership.context.hub.id();
    let revision_in = |meta: &MetaState| meta.hubs.get(&id).map(|hub| hub.settings.revision);
    loop {
        let state = meta.borrow_and_update().clone();
        let revision = revision_in(&state);
        // Spawned, so that a session detached just as the term ends is still closed at its edge.
        let leader = leadership.clone();
        let task = tokio::spawn(async move { revalidate_sessions(&leader).await });
        if let Err(refused) = task.await.unwrap_or(Err(Refused::Unknown)) {
            let partition = leadership.partition();
            tracing::debug!(%partition, ?refused, "sessions were not revalidated");
            tokio::time::sleep(RETRY_BACKOFF).await;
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
    // Run one revalidation at a time, so that a concurrent one does not repeat its work.
    let _guard = leadership.state.revalidation.lock().await;
    let settings = leadership.settings().ok_or(Refused::NotLeader(None))?;
    let trust = leadership.context.trust.of(&settings);
    let revoked = leadership.read(move |reader| {
        // Many devices share a few policy keys, so each key is checked once.
        let mut revoked_keys = reader.policy_grants();
        revoked_keys.retain(|grant| !settings.grants(grant, &trust));
        if revoked_keys.is_empty() && !reader.has_authority_grants() {
            return Ok(Vec::new());
        }
        reader.session_names_where(|SessionState { grant, .. }| match grant {
            Grant::Policy { .. } => revoked_keys.contains(grant),
            _ => !settings.grants(grant, &trust),
        })
    });
    revoke_sessions(leadership, &revoked.await?).await?;
    store_retained_limits(leadership).await
}

/// Ends the sessions of modules that rely on a credential which their device no longer has. Await it
/// before acknowledging changes of these devices.
pub(crate) async fn revoke_module_sessions(
    leadership: &Leadership,
    devices: &[IdentityRecord],
) -> Result<(), Refused> {
    let reader = leadership.reader();
    let devices = devices.iter().filter(|one| !one.identity.is_module());
    for device in devices {
        let modules = reader
            .modules(&device.identity.device)
            .map_err(storage_error)?;
        for identity in modules.into_iter().map(|module| module.identity) {
            let Some(session) = reader.session(&identity) else {
                continue;
            };
            let uses_registry_credential =
                !matches!(session.grant, Grant::Password | Grant::Gateway(_));
            if uses_registry_credential
                && session.auth.scope == AuthScope::Device
                && !has_credential(device, &session)
            {
                let SessionState {
                    epoch,
                    node,
                    incarnation,
                    ..
                } = session;
                let ended = [EndedSession {
                    identity,
                    epoch,
                    node,
                    incarnation,
                }];
                // The change is committed and not idempotent, so return an error that is not retried.
                revoke_sessions(leadership, &ended)
                    .await
                    .map_err(|_| Refused::Unknown)?;
            }
        }
    }
    Ok(())
}

/// Returns whether the device still has the session's credential. Always `false` for thumbprints, because the session
/// does not record which one matched; the agent then reconnects.
fn has_credential(device: &IdentityRecord, session: &SessionState) -> bool {
    match &device.authentication {
        Authentication::Sas(keys) => session.key.is_some_and(|key| keys.have(key)),
        Authentication::CertificateAuthority => matches!(session.grant, Grant::Authority(_)),
        _ => false,
    }
}
