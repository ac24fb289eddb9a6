//! A device's session: attaching, subscribing, renewing the credential and detaching.

use roost_cluster::spawn_boxed;
use roost_model::document::MqttLimits;
use roost_model::{Channels, ErrorCode, Generation, Grant, Identity, IdentityRecord};
use roost_partition::operation::OperationError;
use roost_partition::{
    Attach, Connect, Detach, RegistryLimits, Rejection, Renew, Renewed, Subscribe, Subscribed,
};

use super::DeviceMessage;
use crate::ask::gateway::check_chain;
use crate::leader::Leadership;
use crate::leader::admission::{admit_session, admit_to_endpoint, enabled_record, recheck_grant};
use crate::leader::agent::register_agent;
use crate::leader::desired::subscribed_desired_version;
use crate::leader::gateway::verify_child;
use crate::leader::identity_quota::remaining_quota;
use crate::leader::login::admit_login;
use crate::node::auth::Proof;
use crate::wire::error::{Refused, not_found, storage_error};
use crate::wire::registry::{ConnectionView, ReadConnection, SessionView};
use crate::wire::request::Answer;
use crate::wire::session::{
    AttachSession, Attached, Claim, CloseReason, ConnectSession, DetachSession, ProveCredential,
    Proved, SessionAddress, SetSubscriptions,
};

/// The maximum number of attempts. A request is retried if the identity changes between the check and the commit.
const MAX_ATTEMPTS: usize = 3;

/// Returns the current session, and how the previous one ended.
pub(super) async fn read(
    leadership: Leadership,
    request: ReadConnection,
) -> Answer<ReadConnection> {
    leadership.barrier().await?;
    let (record, session) = leadership
        .identity_with_session(&request.identity)?
        .ok_or_else(|| not_found(&request.identity))?;
    Ok(ConnectionView {
        changed_at: record.connection_state_updated_at,
        last_activity_at: record.last_activity_at,
        session: session.map(|session| SessionView {
            node: session.node,
            protocol: session.protocol,
            auth: session.auth,
            expires_at: session.expires_at,
        }),
        last_ending: record.last_ending,
    })
}

/// Verifies the claim, attaches the new session and ends the previous one.
pub(super) async fn connect(
    leadership: Leadership,
    request: ConnectSession,
) -> Answer<ConnectSession> {
    let leadership = &leadership;
    let AttachSession {
        identity,
        credential,
        ..
    } = &request.attach;
    register_agent(leadership, identity, credential).await?;
    for _ in 0..MAX_ATTEMPTS {
        let (record, proof) = request.check_claim(leadership).await?;
        let (granted, generation) = match request.propose(leadership, &record, &proof).await? {
            Ok(granted) => granted,
            Err(OperationError::Rejected(Rejection::IdentityChanged)) => continue,
            Err(OperationError::Rejected(Rejection::TooManyModules)) => {
                return Err(too_many_connections(leadership));
            }
            Err(OperationError::Rejected(Rejection::TooManyIdentities)) => {
                return Err(too_many_identities());
            }
            Err(rejection) => return Err(rejection.into()),
        };
        leadership.track_session(SessionAddress {
            identity: identity.clone(),
            epoch: granted.epoch,
            node: request.attach.node,
            incarnation: request.attach.incarnation,
        });
        let resumed = granted.resumed.unwrap_or_default();
        notify_subscriptions(leadership, identity, resumed)?;
        if let Some(replaced) = granted.replaced {
            close_replaced(leadership, replaced);
        }
        let credential = matches!(request.claim, Claim::Credential { .. }).then_some(credential);
        recheck_grant(leadership, identity, granted.epoch, credential, &proof).await?;
        return Ok(Attached {
            epoch: granted.epoch,
            generation,
            auth: proof.method,
            expires_at: proof.expiry(),
            resumed: granted.resumed,
            desired_version: subscribed_desired_version(leadership, identity, resumed)?,
        });
    }
    Err(concurrent_change_error())
}

impl ConnectSession {
    async fn check_claim(
        &self,
        leadership: &Leadership,
    ) -> Result<(IdentityRecord, Proof), Refused> {
        let AttachSession {
            identity,
            credential,
            ..
        } = &self.attach;
        match &self.claim {
            Claim::Credential { auth_chain } => {
                let (record, proof) = admit_session(leadership, &self.attach).await?;
                if let Grant::Gateway(grant) = &proof.grant {
                    check_chain(auth_chain.as_deref(), identity, &grant.scopes)?;
                }
                Ok((record, proof))
            }
            Claim::Login { profile, password } => {
                admit_login(leadership, identity, (profile, *password), credential).await
            }
            Claim::Child { gateway, session } => {
                leadership.barrier().await?;
                let record = leadership.registered(identity)?;
                let proof = verify_child(leadership, &record, gateway, *session).await?;
                enabled_record(leadership, identity)?;
                Ok((record, proof))
            }
        }
    }

    async fn propose(
        &self,
        leadership: &Leadership,
        record: &IdentityRecord,
        proof: &Proof,
    ) -> Result<Result<(roost_partition::Attached, Generation), OperationError>, Refused> {
        let request = &self.attach;
        let attach = Attach {
            identity: request.identity.clone(),
            generation: record.generation,
            identity_etag: record.etag,
            node: request.node,
            incarnation: request.incarnation,
            auth: proof.method,
            grant: proof.grant.clone(),
            clean: request.clean,
            protocol: request.protocol,
            model_id: request.model_id.clone(),
            key: proof.key,
            expires_at: proof.expiry(),
            will: request.will.clone(),
        };
        let limits = if record.identity == request.identity {
            Default::default()
        } else {
            RegistryLimits {
                modules_per_device: max_connections(leadership),
                ..remaining_quota(leadership).await
            }
        };
        leadership
            .try_propose(Connect {
                attach,
                peer: self.peer.clone(),
                limits,
            })
            .await
    }
}

/// Closes a replaced session and records the takeover, unless its node is unreachable and the device just failed over.
fn close_replaced(leadership: &Leadership, replaced: SessionAddress) {
    if leadership.context.is_reachable(replaced.node) {
        leadership
            .context
            .troubles
            .record_takeover(&replaced.identity, leadership.now());
        let leadership = leadership.clone();
        spawn_boxed(async move {
            leadership
                .close_session(replaced, CloseReason::Superseded)
                .await
        });
    }
}

/// Wakes everything that waits for the device to subscribe.
fn notify_subscriptions(
    leadership: &Leadership,
    identity: &Identity,
    channels: Channels,
) -> Result<(), Refused> {
    let has_messages = channels.wants_messages()
        && leadership
            .reader()
            .queue_depth(identity)
            .map_err(storage_error)?
            > 0;
    leadership.send_to_device(identity.clone(), DeviceMessage::Subscribed { has_messages });
    Ok(())
}

/// Replaces the session's subscriptions.
pub(super) async fn subscribe(
    leadership: Leadership,
    request: SetSubscriptions,
) -> Answer<SetSubscriptions> {
    let SetSubscriptions {
        identity,
        epoch,
        channels,
    } = request;
    let operation = Subscribe {
        identity: identity.clone(),
        epoch,
        channels,
    };
    let outcome = leadership.propose(operation).await;
    notify_subscriptions(&leadership, &identity, channels)?;
    match outcome? {
        Subscribed::Noted => subscribed_desired_version(&leadership, &identity, channels),
        Subscribed::NotCurrent => Err(session_ended_error()),
    }
}

/// Ends the session, unless a newer one has replaced it.
pub(super) async fn detach(
    leadership: Leadership,
    request: DetachSession,
) -> Answer<DetachSession> {
    let DetachSession {
        identity,
        epoch,
        why,
    } = request;
    let operation = Detach {
        identity,
        epoch,
        why,
    };
    leadership.propose(operation).await.map(drop)
}

/// Verifies a credential. If the request names a session, the credential replaces that session's.
pub(super) async fn prove(
    leadership: Leadership,
    request: ProveCredential,
) -> Answer<ProveCredential> {
    let leadership = &leadership;
    let identity = request.identity;
    for _ in 0..MAX_ATTEMPTS {
        let (record, proof) = admit_to_endpoint(leadership, &identity, &request.credential).await?;
        let proved = Proved {
            auth: proof.method,
            expires_at: proof.expires_at,
        };
        let Some(epoch) = request.session else {
            return Ok(proved);
        };
        let renew = Renew {
            identity: identity.clone(),
            epoch,
            generation: record.generation,
            identity_etag: record.etag,
            auth: proof.method,
            grant: proof.grant.clone(),
            key: proof.key,
            expires_at: Some(proof.expires_at),
        };
        match leadership.try_propose(renew).await? {
            Ok(Renewed::Noted) => {
                recheck_grant(
                    leadership,
                    &identity,
                    epoch,
                    Some(&request.credential),
                    &proof,
                )
                .await?;
                return Ok(proved);
            }
            Ok(Renewed::NotCurrent) => return Err(session_ended_error()),
            Err(OperationError::Rejected(Rejection::IdentityChanged)) => {}
            Err(rejection) => {
                return Err(rejection.into());
            }
        }
    }
    Err(concurrent_change_error())
}

/// Returns the number of plain MQTT clients that may share one device.
fn max_connections(leadership: &Leadership) -> u32 {
    let limits: MqttLimits = leadership.context.section().unwrap_or_default();
    limits.max_connections_per_device
}

fn too_many_connections(leadership: &Leadership) -> Refused {
    let limit = max_connections(leadership);
    let reason = format!("a device may have {limit} connections (mqtt.max_connections_per_device)");
    Refused::rejected(ErrorCode::TooManyModulesOnDevice, reason)
}

fn too_many_identities() -> Refused {
    let reason =
        "each client id counts as an identity, and the hub has reached limits.max_identities";
    Refused::rejected(Rejection::TooManyIdentities.code(), reason)
}

fn session_ended_error() -> Refused {
    Refused::rejected(
        ErrorCode::ConnectionForcefullyClosedOnNewConnection,
        "the session is over",
    )
}

fn concurrent_change_error() -> Refused {
    Refused::rejected(ErrorCode::ServiceUnavailable, "the identity keeps changing")
}
