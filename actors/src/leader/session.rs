//! Sessions at their leader: attaching, subscribing, renewing the credential and detaching.

use std::sync::Arc;

use futures::FutureExt as _;
use roost_model::{ErrorCode, Identity, IdentityRecord};
use roost_partition::{Attach, Detach, Rejection, Renew, Renewed, Subscribe, Subscribed};

use super::Leadership;
use super::admission::{admit, recheck_grant};
use super::agent::register_agent;
use super::device::{Device, ServeAtDevice};
use super::partition::PartitionMessage;
use super::twin::subscribed_desired_version;
use crate::node::auth::Proof;
use crate::wire::error::Refused;
use crate::wire::reply::ReplyPort;
use crate::wire::request::Answer;
use crate::wire::session::{
    AttachSession, Attached, CloseReason, DetachSession, ProveCredential, Proved, SetSubscriptions,
};

/// An identity may be edited between the check and the commit; then the check is repeated.
const TRIES: usize = 3;

impl ServeAtDevice for AttachSession {
    fn identity(&self) -> &Identity {
        &self.identity
    }

    fn serve(self, device: &mut Device, reply: ReplyPort<Self::Answer>) {
        let task = attach_session(device.leadership.clone(), self);
        device.answer_with(reply, then_wake(device, task));
    }
}

impl ServeAtDevice for SetSubscriptions {
    fn identity(&self) -> &Identity {
        &self.identity
    }

    fn serve(self, device: &mut Device, reply: ReplyPort<Self::Answer>) {
        let task = set_subscriptions(device.leadership.clone(), self);
        device.answer_with(reply, then_wake(device, task));
    }
}

impl ServeAtDevice for ProveCredential {
    fn identity(&self) -> &Identity {
        &self.identity
    }

    fn serve(self, device: &mut Device, reply: ReplyPort<Self::Answer>) {
        device.answer_with(reply, prove_credential(device.leadership.clone(), self));
    }
}

impl ServeAtDevice for DetachSession {
    fn identity(&self) -> &Identity {
        &self.identity
    }

    fn serve(self, device: &mut Device, reply: ReplyPort<Self::Answer>) {
        let leadership = device.leadership.clone();
        let command = Detach {
            identity: self.identity,
            epoch: self.epoch,
            why: self.why,
        };
        device.answer_with(
            reply,
            async move { leadership.propose(command).await.map(drop) },
        );
    }
}

/// After the task, wakes everything that waits for the device to subscribe.
fn then_wake<T: Future>(device: &Device, task: T) -> impl Future<Output = T::Output> + use<T> {
    let (subscribed, myself) = (Arc::clone(&device.subscribed), device.myself.clone());
    task.inspect(move |_| {
        subscribed.notify_waiters();
        myself.wake();
    })
}

/// Checks the credential, makes the connection the identity's session, and ends the one before.
async fn attach_session(leadership: Leadership, request: AttachSession) -> Answer<AttachSession> {
    register_agent(&leadership, &request.identity, &request.credential).await?;
    for _ in 0..TRIES {
        let (record, proof) = admit(&leadership, &request.identity, &request.credential).await?;
        let command = attach_command(&request, &record, &proof);
        match leadership.try_propose(command).await? {
            Ok(granted) => {
                let identity = request.identity.clone();
                leadership.cast(PartitionMessage::Granted(identity, granted.epoch));
                if let Some(ended) = granted.replaced {
                    let leadership = leadership.clone();
                    leadership
                        .context
                        .troubles
                        .taken_over(&request.identity, leadership.now());
                    tokio::spawn(async move {
                        let reason = CloseReason::Superseded;
                        leadership
                            .close_session(ended.node, ended.identity, ended.epoch, reason)
                            .await;
                    });
                }
                recheck_grant(
                    &leadership,
                    &request.identity,
                    granted.epoch,
                    &request.credential,
                    &proof,
                )
                .await?;
                let resumed = granted.resumed.unwrap_or_default();
                let desired_version =
                    subscribed_desired_version(&leadership, &request.identity, resumed)?;
                return Ok(Attached {
                    epoch: granted.epoch,
                    generation: record.generation,
                    auth: proof.method,
                    expires_at: Some(proof.expires_at),
                    resumed: granted.resumed,
                    desired_version,
                });
            }
            Err(Rejection::IdentityChanged) => {}
            Err(rejection) => {
                return Err(rejection.into());
            }
        }
    }
    Err(keeps_changing())
}

fn attach_command(request: &AttachSession, record: &IdentityRecord, proof: &Proof) -> Attach {
    Attach {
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
        expires_at: Some(proof.expires_at),
        will: request.will.clone(),
    }
}

async fn set_subscriptions(
    leadership: Leadership,
    request: SetSubscriptions,
) -> Answer<SetSubscriptions> {
    let command = Subscribe {
        identity: request.identity.clone(),
        epoch: request.epoch,
        channels: request.channels,
    };
    match leadership.propose(command).await? {
        Subscribed::Noted => {
            subscribed_desired_version(&leadership, &request.identity, request.channels)
        }
        Subscribed::NotCurrent => Err(session_over()),
    }
}

async fn prove_credential(
    leadership: Leadership,
    request: ProveCredential,
) -> Answer<ProveCredential> {
    let identity = request.identity;
    for _ in 0..TRIES {
        let (record, proof) = admit(&leadership, &identity, &request.credential).await?;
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
                recheck_grant(&leadership, &identity, epoch, &request.credential, &proof).await?;
                return Ok(proved);
            }
            Ok(Renewed::NotCurrent) => return Err(session_over()),
            Err(Rejection::IdentityChanged) => {}
            Err(rejection) => {
                return Err(rejection.into());
            }
        }
    }
    Err(keeps_changing())
}

fn session_over() -> Refused {
    Refused::rejected(
        ErrorCode::ConnectionForcefullyClosedOnNewConnection,
        "the session is over",
    )
}

fn keeps_changing() -> Refused {
    Refused::rejected(ErrorCode::ServiceUnavailable, "the identity keeps changing")
}
