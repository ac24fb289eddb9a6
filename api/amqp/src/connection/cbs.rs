//! Claims-based security: a client puts tokens on `$cbs` before it attaches links, and renews them there.
//!
//! Source: azure-iot-sdk-node, `common/transport/amqp/src/amqp_cbs.ts`.

pub(super) mod verify;

use std::time::{Duration, Instant};

use roost_edge::client_exceptions::amqp::RETRY_TOKEN_STATUS;
use roost_edge::{Answer, Place, Refusal};
use roost_model::{ErrorCode, Identity, SasToken};

use super::done::{CheckedToken, TokenReply};
use super::outage::{MIN_DELAY, within_leader_timeout};
use super::{Connection, Done};
use crate::backlog::DeliveryGuard;
use crate::codec::Value;
use crate::codec::message::{Body, Message};
use crate::engine::Delivery;
use crate::grants::{
    Scope, Signer, Subject, TokenIdentity, Verified, is_for_endpoint, on_behalf_of,
};
use crate::link::Service;
use crate::link::device::Device;
use crate::metrics;
use crate::request::{ReplyTo, property};
use verify::{Attempts, Candidate, check_signer, verify_candidates, wait_until_connectable};

/// The lifetime that a first token needs to have left after a wait, so that the device can attach with it.
const MIN_REMAINING_LIFETIME: Duration = Duration::from_secs(2);

impl Connection {
    /// Handles a `put-token` request. It is settled before the response is sent, as uamqp requires.
    pub(super) fn on_put_token(&mut self, delivery: &Delivery, guard: DeliveryGuard) {
        let Some((to, message)) = self.decode_request(delivery, guard) else {
            return;
        };
        let token = token_of(&message.body);
        if let Some(to) =
            self.delay_for_signing_key(Service::Cbs, to, &delivery.payload, token.as_deref())
        {
            self.serve_put_token(to, &message);
        }
    }

    /// Verifies and stores the token of a `put-token` request. The request's `type` says nothing about the token:
    /// Node's service SDK labels a JWT as a shared access signature.
    pub(super) fn serve_put_token(&mut self, to: ReplyTo, message: &Message) {
        let mut reply = TokenReply {
            to,
            success_status: success_status_for(property(message, "name").unwrap_or_default()),
            is_retriable: false,
        };
        let admitted = subject_of(message).and_then(|(subject, token)| {
            let token_type = property(message, "type").unwrap_or_default();
            self.client = self.client.with_token_type(token_type);
            reply.is_retriable = self.client.retries_only_tokens() && self.is_new_device(&subject);
            self.bind_by_token(&token)?;
            self.check_token_limit(&subject)?;
            Ok((subject, token))
        });
        let stored = match admitted {
            Ok((Subject::Device(token_identity), token)) => {
                return self.check_token(reply, token_identity, token);
            }
            Ok((Subject::Policy(scope), token)) => self.put_policy_token(scope, token),
            Err(refusal) => Err(refusal),
        };
        let stored = stored.map_err(|refusal| self.edge.unless_outdated(refusal));
        self.send_token_response(reply, stored);
    }

    /// Returns whether `subject` is a device without links on this connection.
    fn is_new_device(&self, subject: &Subject) -> bool {
        let Subject::Device(token_identity) = subject else {
            return false;
        };
        let has_links = |identity: &Identity| self.devices.contains_key(identity);
        !has_links(&token_identity.clone().candidates(has_links).0)
    }

    /// Fails if a token for `subject` would exceed `max_tokens`. A renewal replaces its predecessor.
    pub(super) fn check_token_limit(&self, subject: &Subject) -> Result<(), Refusal> {
        let limit = self.context.config.max_tokens;
        if self.grants.has_room(subject, limit) {
            return Ok(());
        }
        Err(Refusal::new(
            ErrorCode::IotHubMaxCbsTokenExceeded,
            "too many tokens on this connection (amqp.max_tokens)",
        ))
    }

    /// Stores a policy token and renews the sessions that use an older token of the same scope.
    pub(super) fn put_policy_token(&mut self, scope: Scope, token: String) -> Result<(), Refusal> {
        self.grants
            .insert_policy_token(&self.edge, token, scope.clone())?;
        self.unauthenticated_since = None;
        self.renewals.mark_outdated(&scope);
        self.renew_outdated(&scope);
        Ok(())
    }

    /// Starts verifying a device token. Renews the device's session on this connection, if any.
    fn check_token(&mut self, reply: TokenReply, token_identity: TokenIdentity, token: String) {
        let edge = self.edge.clone();
        let candidates = self.candidates(token_identity, &token);
        let claimed = candidates.0.identity.clone();
        self.token_waits.begin(claimed.clone());
        let was_paused = self.was_paused();
        let arrived_at = Instant::now();
        let is_queued = self.is_queued_beside_others(&claimed);
        self.token_waits.retriable += usize::from(reply.is_retriable);
        let interrupt = self.token_waits.interrupt.clone();
        self.start_work(async move {
            let verifying = Box::pin(async {
                let verifying =
                    verify_candidates(&edge, candidates, &token, Attempts::UntilAnswered);
                if !reply.is_retriable {
                    return Ok(verifying.await);
                }
                let admitting = interrupt.run_until_cancelled(async {
                    let (identity, result) = verifying.await;
                    if result.is_ok() {
                        wait_until_connectable(&edge, &identity).await?;
                    }
                    Ok((identity, result))
                });
                let ending =
                    || Refusal::new(ErrorCode::ServiceUnavailable, "the connection is ending");
                admitting.await.ok_or_else(ending)?
            });
            let (identity, result) = within_leader_timeout(Duration::ZERO, is_queued, verifying)
                .await
                .unwrap_or_else(|refusal| (claimed.clone(), Err(refusal)));
            Done::Token(Box::new(CheckedToken {
                reply,
                claimed,
                identity,
                token,
                waited: arrived_at.elapsed(),
                was_paused,
                result,
            }))
        });
    }

    /// Returns the identities that a token may be for, the likelier one first, each with the session that it renews.
    pub(super) fn candidates(
        &self,
        token_identity: TokenIdentity,
        token: &str,
    ) -> (Candidate, Option<Candidate>) {
        let (first, second) = token_identity.candidates(|identity| self.is_known(identity));
        let candidate = |identity: Identity| {
            let device = self
                .devices
                .get(&identity)
                .filter(|device| self.renews_session(&identity, device, token));
            let session = device.and_then(|device| device.session.clone());
            let signer = self.link_signer(&identity).cloned();
            Candidate {
                identity,
                session,
                signer,
            }
        };
        (candidate(first), second.map(candidate))
    }

    fn link_signer(&self, identity: &Identity) -> Option<&Signer> {
        self.devices.get(identity)?.link_signer.as_ref()
    }

    /// Returns whether `token` replaces the credential of a device's session. A token scoped to one endpoint must not
    /// extend a session that has wider access, or end a session before another token expires.
    fn renews_session(&self, identity: &Identity, device: &Device, token: &str) -> bool {
        if device.link_signer.is_none() {
            return !is_for_endpoint(token);
        }
        SasToken::parse(token).is_ok_and(|token| {
            let expires_at = token
                .expires_at()
                .saturating_add(self.edge.token_clock_skew());
            self.grants
                .endpoints
                .outlasts_others(identity, token.endpoint(), expires_at)
        })
    }

    /// Returns `true` if the identity has links on this connection, or if it or its device has put a token.
    pub(super) fn is_known(&self, identity: &Identity) -> bool {
        self.devices.contains_key(identity) || self.grants.has_device(identity)
    }

    pub(super) fn on_token_checked(&mut self, checked: CheckedToken) {
        self.token_waits.end(&checked.claimed);
        self.token_waits.retriable -= usize::from(checked.reply.is_retriable);
        let device = self.devices.get(&checked.identity);
        let is_renewal = device.is_some_and(|device| device.session.is_some());
        if self.expired_during_wait(&checked, is_renewal) {
            return self.send_token_response(checked.reply, Err(Refusal::expired_while_waiting()));
        }
        let CheckedToken {
            reply,
            identity,
            token,
            waited,
            result,
            ..
        } = checked;
        self.record_failure(&identity, &result);
        let is_enabled = result.is_ok();
        let result = result.or_else(|refusal| self.accept_if_disabled(&identity, &token, refusal));
        let stored = result.and_then(|verified| {
            // Other tokens may have been added during verification.
            self.check_token_limit(&Subject::Device(identity.clone().into()))?;
            if let Some(signer) = &verified.signer {
                check_signer(signer, self.link_signer(&identity))?;
            }
            if !is_for_endpoint(&token) {
                self.unregister_from_renewal(&identity);
            }
            if !is_renewal {
                self.token_waits.record(&identity, waited);
                if reply.is_retriable {
                    self.token_waits.unattached.insert(identity.clone());
                }
                self.note_opening();
            }
            self.grants.insert_device_token(identity, token, verified);
            Ok(())
        });
        if stored.is_ok() && is_enabled {
            self.unauthenticated_since = None;
        }
        self.send_token_response(reply, stored);
    }

    /// Returns whether the hub has delayed a token until it is of no more use.
    fn expired_during_wait(&self, checked: &CheckedToken, is_renewal: bool) -> bool {
        if checked.waited < MIN_DELAY && !checked.was_paused {
            return false;
        }
        let now = self.edge.now();
        let is_usable = checked.result.is_ok() && is_renewal;
        self.expiry_of(&checked.token).is_some_and(|expiry| {
            let was_valid = checked.was_paused || expiry > now.saturating_sub(checked.waited);
            was_valid && !is_usable && expiry <= now.saturating_add(MIN_REMAINING_LIFETIME)
        })
    }

    /// Accepts the authentic token of a disabled device, which is refused at its attach instead. The token opens
    /// nothing, because the leader checks it again then.
    fn accept_if_disabled(
        &self,
        identity: &Identity,
        token: &str,
        refusal: Refusal,
    ) -> Result<Verified, Refusal> {
        let refusal = refusal.for_token(token, identity);
        match (refusal.answer(Place::PutToken), self.expiry_of(token)) {
            (Answer::Status(200), Some(expires_at)) => Ok(Verified {
                expires_at,
                signer: None,
            }),
            _ => Err(refusal),
        }
    }

    /// Records a failed authentication in the operations feed if `result` is an error.
    pub(super) fn record_failure(&self, identity: &Identity, result: &Result<Verified, Refusal>) {
        if let Err(refusal) = result {
            self.edge
                .record_failed_authentication(identity, self.protocol, &self.peer, refusal);
        }
    }

    fn send_token_response(&mut self, reply: TokenReply, result: Result<(), Refusal>) {
        let (status, description) = match &result {
            Ok(()) => (reply.success_status, "OK".to_owned()),
            Err(refusal) => {
                let Some(status) = self.refuse_token(refusal, reply.is_retriable) else {
                    return;
                };
                (status, format!("{}: {refusal}", refusal.code().name()))
            }
        };
        metrics::token(if result.is_ok() {
            "accepted"
        } else {
            "refused"
        });
        let response = reply.to.response(status, &description, &Value::Null);
        self.reply(Service::Cbs, reply.to, response);
    }

    /// Returns the status of a refused token, if it gets one. Drops the connection if another node may do better.
    fn refuse_token(&mut self, refusal: &Refusal, is_retriable: bool) -> Option<i32> {
        if let Answer::Status(status) = refusal.answer(Place::PutToken) {
            let peer = &self.peer;
            let code = refusal.code();
            tracing::warn!(hub = self.hub_label(), %peer, %code, "token refused: {refusal}");
            return Some(status.into());
        }
        if !is_retriable || refusal.code() != ErrorCode::ThrottlingException {
            self.give_up_waiting(refusal);
        }
        if !is_retriable {
            return None;
        }
        self.postpone_drop();
        Some(RETRY_TOKEN_STATUS)
    }
}

/// Returns a request's token and its subject.
fn subject_of(message: &Message) -> Result<(Subject, String), Refusal> {
    let invalid = |reason: &str| Refusal::new(ErrorCode::ArgumentInvalid, reason);
    if property(message, "operation") != Some("put-token") {
        return Err(invalid("the operation must be put-token"));
    }
    let token = token_of(&message.body).ok_or_else(|| invalid("the body must be a token"))?;
    let subject = match on_behalf_of(&token, property(message, "name").unwrap_or_default()) {
        Some(child) => Subject::Device(child),
        None => Subject::of(&token)?,
    };
    Ok((subject, token))
}

/// Returns the success status for a token with the audience `name`. Event Hubs answers 202, and its Rust client accepts
/// nothing else (fe2o3-amqp, `fe2o3-amqp-cbs/src/put_token.rs`); IoT Hub answers 200, and Node.js' device SDK accepts
/// nothing else (azure-iot-sdk-node, `amqp_cbs.ts`). Only Event Hubs audiences have a scheme.
fn success_status_for(name: &str) -> i32 {
    const SCHEMES: [&str; 3] = ["sb", "amqps", "amqp"];
    let scheme = name.split_once("://").map(|(scheme, _)| scheme);
    let is_event_hubs = |scheme: &str| SCHEMES.iter().any(|item| scheme.eq_ignore_ascii_case(item));
    if scheme.is_some_and(is_event_hubs) {
        202
    } else {
        200
    }
}

fn token_of(body: &Body) -> Option<String> {
    match body {
        Body::Value(_) => match body.to_value()?.ok()? {
            Value::String(token) => Some(token),
            Value::Binary(bytes) => String::from_utf8(bytes.to_vec()).ok(),
            _ => None,
        },
        Body::Data(sections) => match sections.as_slice() {
            [item] => String::from_utf8(item.to_vec()).ok(),
            _ => None,
        },
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_success_status_depends_on_the_audience() {
        for (name, status) in [
            // azure_messaging_eventhubs (Rust), azeventhubs (Go).
            (
                "amqps://hub/roost/ConsumerGroups/$Default/Partitions/0",
                202,
            ),
            // azure-eventhub (Python), @azure/event-hubs (JavaScript).
            ("sb://hub/roost/$management", 202),
            // azure-messaging-eventhubs (Java).
            ("amqp://hub/roost", 202),
            // azure-iot-device-amqp and azure-iothub (Node.js), azure-iot-sdk-c, azure-iot-hub (Python).
            ("hub%2Fdevices%2Fd", 200),
            ("hub", 200),
            ("hub/devices/d", 200),
            ("https://hub", 200),
            ("https://iothubs.azure.net/.default", 200),
            ("", 200),
        ] {
            assert_eq!(success_status_for(name), status, "{name}");
        }
    }
}
