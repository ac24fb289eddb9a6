//! The edge's error type.

pub(crate) mod answer;

use std::time::Duration;

use roost_actors::auth::{AuthError, gateway_of};
use roost_actors::{CloseReason, Credential, HubError, SendFailure};
use roost_model::error_code::ReasonCode;
use roost_model::{ErrorCode, Identity, shorten};

use answer::{Answer, Cause, Place};

/// A service error code with a human-readable reason. Each protocol maps the code to its own errors.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct Refusal {
    code: ErrorCode,
    cause: Cause,
    reason: String,
    reason_code: Option<ReasonCode>,
    is_misdirected: bool,
}

// === impl Refusal ===

impl Refusal {
    /// Creates a refusal.
    pub fn new(code: ErrorCode, reason: impl Into<String>) -> Refusal {
        Refusal {
            code,
            cause: Cause::of(code),
            reason: reason.into(),
            reason_code: None,
            is_misdirected: false,
        }
    }

    /// The service's error code.
    pub fn code(&self) -> ErrorCode {
        self.code
    }

    /// Returns the code by which Roost's commands recognize this refusal.
    pub fn reason_code(&self) -> Option<ReasonCode> {
        self.reason_code
    }

    pub(crate) fn with_reason_code(mut self, code: ReasonCode) -> Refusal {
        self.reason_code = Some(code);
        self
    }

    /// Returns why the request was refused.
    pub fn cause(&self) -> Cause {
        self.cause
    }

    /// Returns how to report this refusal to a client at `place`.
    pub fn answer(&self, place: Place) -> Answer {
        self.cause.answer(self.code, place)
    }

    /// Refines the cause by the token that was presented for `identity`, which may be its gateway's.
    pub fn for_token(mut self, token: &str, identity: &Identity) -> Refusal {
        if self.cause == Cause::Disabled
            && gateway_of(&Credential::Sas(token.to_owned()), identity).is_some()
        {
            self.cause = Cause::DisabledChild;
        }
        self
    }

    /// Returns whether a later retry may succeed.
    pub fn is_transient(&self) -> bool {
        self.code.is_transient()
    }

    /// Returns the retry delay for a client that was throttled or found the hub unavailable.
    pub fn retry_after(&self) -> Option<Duration> {
        match self.code.http_status() {
            429 => Some(Duration::from_secs(1)),
            503 => Some(Duration::from_secs(2)),
            _ => None,
        }
    }

    pub(crate) fn too_large(size: usize, limit: usize) -> Refusal {
        let reason = format!("the message has {size} bytes; at most {limit} are allowed");
        Refusal::new(ErrorCode::MessageTooLarge, reason)
    }

    pub(crate) fn stopping() -> Refusal {
        Refusal::new(ErrorCode::ServiceUnavailable, "the node is stopping")
    }

    /// Returns the refusal for a token that the hub's own delay has made expire.
    pub fn expired_while_waiting() -> Refusal {
        let reason = "the token expired while the hub was unavailable";
        Refusal::new(ErrorCode::ServiceUnavailable, reason)
    }

    pub(crate) fn starting() -> Refusal {
        Refusal::new(ErrorCode::ServiceUnavailable, "the hub is starting")
    }

    pub(crate) fn not_primary(reason: &str) -> Refusal {
        Refusal::new(ErrorCode::ServiceUnavailable, reason).with_reason_code(ReasonCode::NotPrimary)
    }

    /// Returns whether the client addressed the wrong hub, used the wrong kind of key, or lacks an action. Unlike other
    /// authentication failures, the reason does not help an attacker, so it may be shown to the client.
    pub fn is_misdirected(&self) -> bool {
        self.is_misdirected
    }

    /// Removes the reason from the refusal of a user's token, for a protocol that sends reasons to its client. The feed
    /// has it.
    #[must_use]
    pub fn without_token_details(mut self) -> Refusal {
        if self.code == ErrorCode::IotHubUnauthorized && !self.is_misdirected {
            "the credentials were not accepted".clone_into(&mut self.reason);
        }
        self
    }

    pub(crate) fn misdirected(code: ErrorCode, reason: impl Into<String>) -> Refusal {
        Refusal {
            is_misdirected: true,
            ..Refusal::new(code, reason)
        }
    }

    pub(crate) fn unknown_hub(host: &str) -> Refusal {
        let reason = format!("there is no hub named {:?} here", truncate_host(host));
        Refusal::misdirected(ErrorCode::IotHubNotFound, reason)
    }

    pub(crate) fn hub_deleted() -> Refusal {
        Refusal::misdirected(ErrorCode::IotHubNotFound, "the hub was deleted")
    }

    /// Returns the error for a token issued for the host `resource` but presented to the hub `addressed`.
    pub(crate) fn token_of_another_hub(resource: &str, addressed: &str) -> Refusal {
        let resource = truncate_host(resource);
        let addressed = truncate_host(addressed);
        let reason = format!(
            "the token is for another hub: its resource names {resource:?}, not {addressed:?}"
        );
        Refusal::misdirected(ErrorCode::IotHubUnauthorized, reason)
    }
}

fn truncate_host(host: &str) -> &str {
    shorten(host, 128)
}

impl From<HubError> for Refusal {
    fn from(error: HubError) -> Refusal {
        let mut refusal = Refusal::new(error.code(), error.to_string());
        if error.is_connection_limit() {
            refusal.cause = Cause::ConnectionLimit;
        }
        refusal
    }
}

impl From<AuthError> for Refusal {
    fn from(error: AuthError) -> Refusal {
        let code = match &error {
            AuthError::NotPermitted { .. } => ErrorCode::IotHubUnauthorizedAccess,
            _ => ErrorCode::IotHubUnauthorized,
        };
        Refusal::new(code, error.to_string())
    }
}

impl From<SendFailure> for Refusal {
    fn from(failure: SendFailure) -> Refusal {
        match failure {
            SendFailure::Closed(reason) => reason.into(),
            SendFailure::Throttled(limit) => HubError::from(limit).into(),
            SendFailure::RetainedLimit => Refusal::new(
                ErrorCode::IotHubQuotaExceeded,
                "the device has reached mqtt.max_retained_topics or mqtt.max_retained_bytes",
            ),
        }
    }
}

impl From<CloseReason> for Refusal {
    fn from(reason: CloseReason) -> Refusal {
        Refusal::new(reason.code(), reason.to_string())
    }
}
