//! Sessions at their leader: attaching, subscribing, renewing the credential and detaching.
//!
//! The log orders these requests, so they bypass device actors. A reconnect storm would start one actor per device.

use roost_model::document::MqttLimits;
use roost_model::{Channels, ErrorCode, Generation, Grant, Identity, IdentityRecord};
use roost_partition::{
    Attach, Connect, Detach, EndedSession, RegistryLimits, Rejection, Renew, Renewed, Subscribe,
    Subscribed,
};

use super::admission::{admit_session, admit_to_endpoint, enabled_record, recheck_grant};
use super::agent::register_agent;
use super::gateway::verify_child;
use super::identity_quota::remaining_quota;
use super::login::admit_login;
use super::partition::PartitionMessage;
use super::twin::subscribed_desired_version;
use super::{Leadership, ServeAtLeader};
use crate::ask::gateway::check_chain;
use crate::node::auth::Proof;
use crate::wire::error::{Refused, storage_error};
use crate::wire::request::Answer;
use crate::wire::session::{
    AttachSession, Attached, Claim, CloseReason, CompareDesired, CompareSessions, ConfirmEpochs,
    ConnectSession, DetachSession, ProveCredential, Proved, SetSubscriptions,
};

/// The maximum number of attempts. A request is retried if the identity changes between the check and the commit.
const MAX_ATTEMPTS: usize = 3;

impl ServeAtLeader for AttachSession {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        let peer = String::new();
        let claim = Claim::Credential { auth_chain: None };
        ConnectSession {
            attach: self,
            peer,
            claim,
        }
        .serve(leadership)
        .await
    }
}

/// Verifies the claim, attaches the new session and ends the previous one.
impl ServeAtLeader for ConnectSession {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        check_leading(leadership)?;
        let AttachSession {
            identity,
            credential,
            ..
        } = &self.attach;
        register_agent(leadership, identity, credential).await?;
        for _ in 0..MAX_ATTEMPTS {
            let (record, proof) = self.check_claim(leadership).await?;
            let (granted, generation) = match self.propose(leadership, &record, &proof).await? {
                Ok(granted) => granted,
                Err(Rejection::IdentityChanged) => continue,
                Err(Rejection::TooManyModules) => return Err(too_many_connections(leadership)),
                Err(Rejection::TooManyIdentities) => return Err(too_many_identities()),
                Err(rejection) => return Err(rejection.into()),
            };
            leadership.cast(PartitionMessage::Granted(EndedSession {
                identity: identity.clone(),
                epoch: granted.epoch,
                node: self.attach.node,
                incarnation: self.attach.incarnation,
            }));
            let resumed = granted.resumed.unwrap_or_default();
            notify_subscriptions(leadership, identity, resumed)?;
            if let Some(replaced) = granted.replaced {
                close_replaced(leadership, replaced);
            }
            let credential = matches!(self.claim, Claim::Credential { .. }).then_some(credential);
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
    ) -> Result<Result<(roost_partition::Attached, Generation), Rejection>, Refused> {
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
        if matches!(self.claim, Claim::Credential { .. }) && !leadership.context.has_documents() {
            let attached = leadership.try_propose(attach).await?;
            return Ok(attached.map(|attached| (attached, record.generation)));
        }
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

/// Refuses requests during a leadership transfer: they need a write, and sessions must be confirmed with the next
/// leader.
fn check_leading(leadership: &Leadership) -> Result<(), Refused> {
    if leadership.is_transferring_leadership() {
        Err(Refused::NotLeader(None))
    } else {
        Ok(())
    }
}

/// Closes a replaced session and records the takeover, unless its node is unreachable and the device just failed over.
fn close_replaced(leadership: &Leadership, replaced: EndedSession) {
    if leadership.context.is_reachable(replaced.node) {
        leadership
            .context
            .troubles
            .record_takeover(&replaced.identity, leadership.now());
        let leadership = leadership.clone();
        tokio::spawn(async move {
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
    leadership.cast(PartitionMessage::Subscribed {
        identity: identity.clone(),
        has_messages,
    });
    Ok(())
}

impl ServeAtLeader for SetSubscriptions {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        check_leading(leadership)?;
        let Self {
            identity,
            epoch,
            channels,
        } = self;
        let command = Subscribe {
            identity: identity.clone(),
            epoch,
            channels,
        };
        let outcome = leadership.propose(command).await;
        notify_subscriptions(leadership, &identity, channels)?;
        match outcome? {
            Subscribed::Noted => subscribed_desired_version(leadership, &identity, channels),
            Subscribed::NotCurrent => Err(session_ended_error()),
        }
    }
}

impl ServeAtLeader for CompareSessions {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        check_leading(leadership)?;
        let differing = leadership
            .reader()
            .with_session_summary(self.node, |summary| {
                summary.epoch_digests().differing(&self.digests)
            });
        let equal = self
            .digests
            .buckets()
            .filter(|bucket| !differing.contains(bucket));
        leadership.cast(PartitionMessage::BucketsConfirmed(
            self.node,
            equal.collect(),
        ));
        Ok(differing)
    }
}

impl ServeAtLeader for ConfirmEpochs {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        check_leading(leadership)?;
        let Self { node, blocks } = self;
        let ended = leadership.reader().with_session_summary(node, |summary| {
            Vec::from_iter(
                blocks
                    .iter()
                    .filter_map(|block| block.without(summary.epochs())),
            )
        });
        leadership.cast(PartitionMessage::EpochsConfirmed(node, blocks));
        Ok(ended)
    }
}

impl ServeAtLeader for CompareDesired {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership.barrier().await?;
        Ok(leadership
            .reader()
            .with_session_summary(self.node, |summary| {
                summary.desired_digests().differing(&self.digests)
            }))
    }
}

impl ServeAtLeader for DetachSession {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        check_leading(leadership)?;
        let Self {
            identity,
            epoch,
            why,
        } = self;
        leadership
            .propose(Detach {
                identity,
                epoch,
                why,
            })
            .await
            .map(drop)
    }
}

impl ServeAtLeader for ProveCredential {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        check_leading(leadership)?;
        prove_credential(leadership, self).await
    }
}

async fn prove_credential(
    leadership: &Leadership,
    request: ProveCredential,
) -> Answer<ProveCredential> {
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
            Err(Rejection::IdentityChanged) => {}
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
