//! Claims-based security: a client puts tokens on `$cbs` before it attaches links, and renews them there.
//!
//! Source: azure-iot-sdk-node, `common/transport/amqp/src/amqp_cbs.ts`.

use std::sync::Arc;
use std::time::{Duration, Instant};

use roost_edge::{Credential, Edge, Refusal, Session};
use roost_model::{ErrorCode, Identity, SasToken, Timestamp};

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
use crate::request::{ReplyTo, property};
use crate::{error, metrics};

/// How long a token waits for a partition leader. SDKs treat any refusal as an invalid token and do not retry. The
/// longest SDK timeout is 120 s.
const LEADER_TIMEOUT: Duration = Duration::from_secs(100);
const RETRY_INTERVAL: Duration = Duration::from_millis(250);
/// Maximum number of tokens per connection that wait for a leader. It is below the credit of `$cbs`, so that a
/// gateway's other devices are not blocked.
pub(super) const MAX_WAITING_TOKENS: usize = 16;

/// An identity that a token may be for.
pub(super) struct Candidate {
    identity: Identity,
    /// The session that the token would renew.
    session: Option<Arc<Session>>,
    /// The signer that the token must have.
    signer: Option<Signer>,
}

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

    /// Verifies and stores the token of a `put-token` request. The request's `type` is ignored: Node's service SDK
    /// labels a JWT as a shared access signature.
    pub(super) fn serve_put_token(&mut self, to: ReplyTo, message: &Message) {
        let success_status = success_status_for(property(message, "name").unwrap_or_default());
        match self.subject_of(message) {
            Ok((Subject::Device(token_identity), token)) => {
                self.check_token(to, success_status, token_identity, token)
            }
            Ok((Subject::Policy(scope), token)) => {
                let stored = self.put_policy_token(scope, token);
                self.send_token_response(to, success_status, stored);
            }
            Err(refusal) => self.send_token_response(to, success_status, Err(refusal)),
        }
    }

    /// Returns a request's token and its subject, and binds the connection to the token's hub.
    fn subject_of(&mut self, message: &Message) -> Result<(Subject, String), Refusal> {
        let invalid = |reason: &str| Refusal::new(ErrorCode::ArgumentInvalid, reason);
        if property(message, "operation") != Some("put-token") {
            return Err(invalid("the operation must be put-token"));
        }
        let token = token_of(&message.body).ok_or_else(|| invalid("the body must be a token"))?;
        let subject = match on_behalf_of(&token, property(message, "name").unwrap_or_default()) {
            Some(child) => Subject::Device(child),
            None => Subject::of(&token)?,
        };
        self.bind_by_token(&token)?;
        self.check_token_limit(&subject)?;
        Ok((subject, token))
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
    fn check_token(
        &self,
        to: ReplyTo,
        success_status: i32,
        token_identity: TokenIdentity,
        token: String,
    ) {
        let edge = self.edge.clone();
        let candidates = self.candidates(token_identity, &token);
        let leader_waits = Arc::clone(&self.leader_waits);
        self.start_work(async move {
            // Without a permit, a token is refused at once if its partition has no leader.
            let permit = leader_waits.try_acquire_owned().ok();
            let deadline =
                Instant::now() + permit.as_ref().map_or(Duration::ZERO, |_| LEADER_TIMEOUT);
            let (identity, result) = verify_candidates(&edge, candidates, &token, deadline).await;
            Done::Token {
                to,
                success_status,
                identity,
                token,
                result,
            }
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

    pub(super) fn on_token_checked(
        &mut self,
        to: ReplyTo,
        success_status: i32,
        identity: Identity,
        token: String,
        result: Result<Verified, Refusal>,
    ) {
        self.record_failure(&identity, &result);
        let stored = result.and_then(|verified| {
            // Other tokens may have been added during verification.
            self.check_token_limit(&Subject::Device(identity.clone().into()))?;
            if let Some(signer) = &verified.signer {
                check_signer(signer, self.link_signer(&identity))?;
            }
            if !is_for_endpoint(&token) {
                self.unregister_from_renewal(&identity);
            }
            self.grants.insert_device_token(identity, token, verified);
            self.unauthenticated_since = None;
            Ok(())
        });
        self.send_token_response(to, success_status, stored);
    }

    /// Records a failed authentication in the operations feed if `result` is an error.
    pub(super) fn record_failure(&self, identity: &Identity, result: &Result<Verified, Refusal>) {
        if let Err(refusal) = result {
            self.edge
                .record_failed_authentication(identity, self.protocol, &self.peer, refusal);
        }
    }

    fn send_token_response(
        &mut self,
        to: ReplyTo,
        success_status: i32,
        result: Result<(), Refusal>,
    ) {
        let (status, description) = match &result {
            Ok(()) => (success_status, "OK".to_owned()),
            Err(refusal) => {
                let peer = &self.peer;
                let code = refusal.code();
                if error::is_overload(refusal) {
                    tracing::debug!(hub = self.hub_label(), %peer, %code, "token refused: {refusal}");
                } else {
                    tracing::warn!(hub = self.hub_label(), %peer, %code, "token refused: {refusal}");
                }
                (
                    i32::from(code.http_status()),
                    format!("{}: {refusal}", code.name()),
                )
            }
        };
        metrics::token(if result.is_ok() {
            "accepted"
        } else {
            "refused"
        });
        let response = to.response(status, &description, &Value::Null);
        self.reply(Service::Cbs, to, response);
    }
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

/// Verifies a token against the first candidate, then the second. If both fail, returns the first refusal, unless the
/// token's signature matched only the second.
pub(super) async fn verify_candidates(
    edge: &Edge,
    (first, second): (Candidate, Option<Candidate>),
    token: &str,
    deadline: Instant,
) -> (Identity, Result<Verified, Refusal>) {
    let identity = first.identity.clone();
    let refusal = match verify(edge, first, token, deadline).await {
        Err(refusal) if !refusal.is_transient() => refusal,
        result => return (identity, result),
    };
    let Some(second) = second else {
        return (identity, Err(refusal));
    };
    let other = second.identity.clone();
    match verify(edge, second, token, deadline).await {
        Ok(verified) => (other, Ok(verified)),
        // The signature matches only the second identity.
        Err(next) if is_unauthorized(&refusal) && !is_unauthorized(&next) => (other, Err(next)),
        Err(_) => (identity, Err(refusal)),
    }
}

/// Returns `true` for the generic authentication failure. Specific reasons are disclosed only for authentic tokens.
fn is_unauthorized(refusal: &Refusal) -> bool {
    refusal.code() == ErrorCode::IotHubUnauthorized
}

/// Verifies a token for one identity, and renews its session. Fails if the session requires a different signing key.
async fn verify(
    edge: &Edge,
    candidate: Candidate,
    token: &str,
    deadline: Instant,
) -> Result<Verified, Refusal> {
    let Candidate {
        identity,
        session,
        signer: required,
    } = candidate;
    if required.is_none() && !is_for_endpoint(token) {
        let expires_at = verify_with_retry(edge, &identity, session, token, deadline).await?;
        return Ok(Verified {
            expires_at,
            signer: None,
        });
    }
    let expires_at = verify_with_retry(edge, &identity, None, token, deadline).await?;
    let signer = Box::pin(edge.token_signer(&identity, token)).await?;
    check_signer(&signer, required.as_ref())?;
    if session.is_some() {
        verify_with_retry(edge, &identity, session, token, deadline).await?;
    }
    Ok(Verified {
        expires_at,
        signer: Some(signer),
    })
}

fn check_signer(signer: &Signer, required: Option<&Signer>) -> Result<(), Refusal> {
    if required.is_none_or(|required| required == signer) {
        return Ok(());
    }
    Err(Refusal::new(
        ErrorCode::IotHubUnauthorized,
        "tokens for the endpoints of a device must be signed with one key: detach its links to change the key",
    ))
}

/// Verifies a token at the partition leader. Retries until `deadline` while there is no leader.
async fn verify_with_retry(
    edge: &Edge,
    identity: &Identity,
    mut session: Option<Arc<Session>>,
    token: &str,
    deadline: Instant,
) -> Result<Timestamp, Refusal> {
    let mut has_waited = false;
    loop {
        let credential = Credential::Sas(token.to_owned());
        let result = match &session {
            Some(session) => session.renew(credential).await,
            None => {
                let host = edge.hub().to_string();
                edge.prove(identity.clone(), &host, credential).await
            }
        };
        match result.as_ref().map_err(Refusal::code) {
            Err(ErrorCode::ServiceUnavailable) if Instant::now() < deadline => {
                has_waited = true;
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
            // The session ended during the wait, but the token may still be valid.
            Err(ErrorCode::ConnectionForcefullyClosedOnNewConnection)
                if has_waited && session.is_some() =>
            {
                session = None;
            }
            _ => return result,
        }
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
