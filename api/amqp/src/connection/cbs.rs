//! Claims-based security: a client puts tokens on `$cbs`, before its links and again when they run out.
//!
//! Source: azure-iot-sdk-node, `common/transport/amqp/src/amqp_cbs.ts`.

use std::sync::Arc;
use std::time::{Duration, Instant};

use roost_edge::{Credential, Edge, Refusal, Session};
use roost_model::{ErrorCode, Identity, Timestamp};

use super::{Connection, Done};
use crate::backlog::Held;
use crate::codec::Value;
use crate::codec::message::{Body, Message};
use crate::engine::Delivery;
use crate::grants::{Bearer, Scope, Subject, on_behalf_of};
use crate::link::Service;
use crate::request::{ReplyTo, property};
use crate::{error, metrics};

/// How long a token waits for its partition to have a leader. SDKs take every refusal for a wrong token, and
/// do not try again; the most patient one waits for 120 s.
const LEADER_TIMEOUT: Duration = Duration::from_secs(100);
const RETRY_INTERVAL: Duration = Duration::from_millis(250);
/// Tokens of a connection that may wait: fewer than the requests that `$cbs` takes at a time, so that other
/// devices of a gateway go on.
pub(super) const MAX_WAITING_TOKENS: usize = 16;

/// An identity that a token may be for, and its session on the connection.
pub(super) type Candidate = (Identity, Option<Arc<Session>>);

impl Connection {
    /// A token has been put. The request is settled before it is answered: uamqp waits for that.
    pub(super) fn token_put(&mut self, delivery: &Delivery, held: Held) {
        let Some((to, message)) = self.request(delivery, held) else {
            return;
        };
        let accepted = accepted(property(&message, "name").unwrap_or_default());
        match self.subject_of(&message) {
            Ok((Subject::Device(bearer), token)) => self.check_token(to, accepted, bearer, token),
            Ok((Subject::Policy(scope), token)) => {
                let kept = self.policy_put(scope, token);
                self.answer_token(to, accepted, kept);
            }
            Err(refusal) => self.answer_token(to, accepted, Err(refusal)),
        }
    }

    /// The token, and whom it speaks for.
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
        self.check_room(&subject)?;
        Ok((subject, token))
    }

    /// Whether there may be a token for this: one that renews another takes its place.
    pub(super) fn check_room(&self, subject: &Subject) -> Result<(), Refusal> {
        let most = self.context.config.max_tokens;
        if self.grants.has_room(subject, most) {
            return Ok(());
        }
        Err(Refusal::new(
            ErrorCode::IotHubMaxCbsTokenExceeded,
            "as many tokens as may be are on this connection (amqp.max_tokens)",
        ))
    }

    /// Keeps a policy's token. Devices that connected with an earlier one for the same go on with it.
    pub(super) fn policy_put(&mut self, scope: Scope, token: String) -> Result<(), Refusal> {
        self.grants.keep_policy(&self.edge, token, scope.clone())?;
        self.unproven_since = None;
        self.renewals.mark_outdated(&scope);
        self.renew_outdated(&scope);
        Ok(())
    }

    /// Checks a device's token; a session that it has here goes on with it.
    fn check_token(&self, to: ReplyTo, accepted: i32, bearer: Bearer, token: String) {
        let edge = self.edge.clone();
        let candidates = self.candidates(bearer);
        let patience = Arc::clone(&self.patience);
        self.start_work(async move {
            // Without a permit, a token is refused at once if its partition has no leader.
            let patience = patience.try_acquire_owned().ok();
            let until =
                Instant::now() + patience.as_ref().map_or(Duration::ZERO, |_| LEADER_TIMEOUT);
            let (identity, result) = proved(&edge, candidates, &token, until).await;
            Done::Token {
                to,
                accepted,
                identity,
                token,
                result,
            }
        });
    }

    /// The identities that a token may be for, the likelier one first, each with its session here.
    pub(super) fn candidates(&self, bearer: Bearer) -> (Candidate, Option<Candidate>) {
        let (first, second) = bearer.candidates(|identity| self.is_known(identity));
        let candidate = |identity: Identity| {
            let device = self.devices.get(&identity);
            let session = device.and_then(|device| device.session.clone());
            (identity, session)
        };
        (candidate(first), second.map(candidate))
    }

    /// Whether this device, or the device of this module, is here or has put a token of its own.
    pub(super) fn is_known(&self, identity: &Identity) -> bool {
        self.devices.contains_key(identity) || self.grants.has_device(identity)
    }

    pub(super) fn token_checked(
        &mut self,
        to: ReplyTo,
        accepted: i32,
        identity: Identity,
        token: String,
        result: Result<Timestamp, Refusal>,
    ) {
        self.record_failure(&identity, &result);
        let kept = result.and_then(|expires_at| {
            // Others may have come meanwhile.
            self.check_room(&Subject::Device(identity.clone().into()))?;
            self.unfollow_renewals(&identity);
            self.grants.keep_device(identity, token, expires_at);
            self.unproven_since = None;
            Ok(())
        });
        self.answer_token(to, accepted, kept);
    }

    /// Records in the feed that a device's token or password was refused, if it was.
    pub(super) fn record_failure(&self, identity: &Identity, result: &Result<Timestamp, Refusal>) {
        if let Err(refusal) = result {
            self.edge
                .record_failed_authentication(identity, self.protocol, &self.peer, refusal);
        }
    }

    fn answer_token(&mut self, to: ReplyTo, accepted: i32, result: Result<(), Refusal>) {
        let (status, description) = match &result {
            Ok(()) => (accepted, "OK".to_owned()),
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
        let answer = to.answer(status, &description, &Value::Null);
        self.reply(Service::Cbs, to, answer);
    }
}

/// The status for a token that is taken, by the name that the client gives to what it is for. Event Hubs answers
/// 202, and its Rust client takes nothing else (fe2o3-amqp, `fe2o3-amqp-cbs/src/put_token.rs`); IoT Hub answers
/// 200, and Node.js' device SDK takes nothing else (azure-iot-sdk-node, `amqp_cbs.ts`). The names of the first
/// have a scheme, those of the second have none.
fn accepted(name: &str) -> i32 {
    const SCHEMES: [&str; 3] = ["sb", "amqps", "amqp"];
    let scheme = name.split_once("://").map(|(scheme, _)| scheme);
    let is_event_hubs = |scheme: &str| SCHEMES.iter().any(|one| scheme.eq_ignore_ascii_case(one));
    if scheme.is_some_and(is_event_hubs) {
        202
    } else {
        200
    }
}

/// Has the hub check a token for the first identity, and for the second if it does not fit that. Of two refusals
/// the first counts, unless only the second identity knows the token.
pub(super) async fn proved(
    edge: &Edge,
    (first, second): (Candidate, Option<Candidate>),
    token: &str,
    until: Instant,
) -> (Identity, Result<Timestamp, Refusal>) {
    let (identity, session) = first;
    let refusal = match verify_with_retry(edge, &identity, session, token, until).await {
        Err(refusal) if !refusal.is_transient() => refusal,
        result => return (identity, result),
    };
    let Some((other, session)) = second else {
        return (identity, Err(refusal));
    };
    match verify_with_retry(edge, &other, session, token, until).await {
        Ok(expires_at) => (other, Ok(expires_at)),
        // The first identity does not know the token, and the second one does.
        Err(next) if is_unauthorized(&refusal) && !is_unauthorized(&next) => (other, Err(next)),
        Err(_) => (identity, Err(refusal)),
    }
}

/// Whether nothing is told but that a token is not the identity's: other reasons are for genuine ones.
fn is_unauthorized(refusal: &Refusal) -> bool {
    refusal.code() == ErrorCode::IotHubUnauthorized
}

/// Has a device's leader check a token, and waits for one while there is none.
async fn verify_with_retry(
    edge: &Edge,
    identity: &Identity,
    mut session: Option<Arc<Session>>,
    token: &str,
    until: Instant,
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
            Err(ErrorCode::ServiceUnavailable) if Instant::now() < until => {
                has_waited = true;
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
            // The session was given up meanwhile. The token is as good as before.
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
            [one] => String::from_utf8(one.to_vec()).ok(),
            _ => None,
        },
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_family_of_clients_gets_the_status_that_it_demands() {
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
            ("", 200),
        ] {
            assert_eq!(accepted(name), status, "{name}");
        }
    }
}
