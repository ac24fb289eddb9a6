//! The error type of the provisioning service.

use roost_actors::client::HubError;
use roost_edge::Refusal;
use roost_model::{CodecError, ErrorCode};

/// A refused request. `Display` gives the cause, for the log; [`Error::message`] is for the client.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, bincode::Encode, bincode::Decode)]
#[error("{cause}")]
pub struct Error {
    code: ErrorCode,
    cause: String,
    /// The message that the client sees instead of `cause`, if set.
    public: Option<String>,
}

impl Error {
    pub(crate) fn new(code: ErrorCode, cause: impl Into<String>) -> Error {
        Error {
            code,
            cause: cause.into(),
            public: None,
        }
    }

    /// Creates an invalid-argument error (400004).
    pub fn invalid(cause: impl Into<String>) -> Error {
        Error::new(ErrorCode::ArgumentInvalid, cause)
    }

    /// Creates an invalid-argument error (400004) for a field.
    pub(crate) fn field(name: &str, problem: impl std::fmt::Display) -> Error {
        Error::invalid(format!("invalid {name}: {problem}"))
    }

    /// Creates an authentication error (401002) with one message for all causes, so that clients cannot probe for
    /// scopes and ids.
    pub fn unauthorized(cause: impl std::fmt::Display) -> Error {
        Error::new(ErrorCode::IotHubUnauthorizedAccess, cause.to_string())
            .with_public_message("the credentials were not accepted")
    }

    /// Creates an error (401002) for a policy that lacks a permission.
    pub(crate) fn not_permitted(cause: &str) -> Error {
        Error::new(ErrorCode::IotHubUnauthorizedAccess, cause)
    }

    pub(crate) fn not_found(resource: &str, id: &str) -> Error {
        let cause = format!("there is no {resource} {id:?}");
        Error::new(ErrorCode::EnrollmentNotFound, cause)
    }

    pub(crate) fn changed(resource: &str, id: &str) -> Error {
        let cause = format!("the {resource} {id:?} has changed since it was read");
        Error::new(ErrorCode::PreconditionFailed, cause)
    }

    pub(crate) fn unavailable(cause: &str) -> Error {
        Error::new(ErrorCode::ServiceUnavailable, cause)
    }

    pub(crate) fn internal(cause: impl std::fmt::Display) -> Error {
        Error::new(ErrorCode::ServerError, cause.to_string())
    }

    pub(crate) fn with_public_message(mut self, message: &str) -> Error {
        self.public = Some(message.to_owned());
        self
    }

    /// Returns the service's error code.
    pub fn code(&self) -> ErrorCode {
        self.code
    }

    /// Returns the text for the client.
    pub fn message(&self) -> &str {
        self.public.as_deref().unwrap_or(&self.cause)
    }

    /// Returns whether the same request may succeed later.
    pub fn is_transient(&self) -> bool {
        self.code.is_transient()
    }

    /// Returns whether a concurrent write came first, in which case the caller should read again and retry.
    pub(crate) fn is_conflict(&self) -> bool {
        matches!(
            self.code,
            ErrorCode::PreconditionFailed
                | ErrorCode::DeviceAlreadyExists
                | ErrorCode::ModuleAlreadyExistsOnDevice
                | ErrorCode::DeviceNotFound
                | ErrorCode::ModuleNotFound
        )
    }

    /// Returns whether the hub should repeat the request itself: after a conflict, and while there is no leader.
    pub(crate) fn should_retry(&self) -> bool {
        self.is_conflict() || self.code.http_status() == 503
    }

    /// Returns the error body for a device. `tracking_id` ties it to the log line.
    pub(crate) fn body(&self, tracking_id: &str, now: roost_model::Timestamp) -> String {
        let body = serde_json::json!({
            "errorCode": self.code.number(),
            "trackingId": tracking_id,
            "message": self.message(),
            "timestampUtc": now.to_iso(),
        });
        body.to_string()
    }
}

impl From<HubError> for Error {
    fn from(error: HubError) -> Error {
        Error::new(error.code(), error.to_string())
    }
}

impl From<Refusal> for Error {
    fn from(refusal: Refusal) -> Error {
        Error::new(refusal.code(), refusal.to_string())
    }
}

impl From<CodecError> for Error {
    fn from(error: CodecError) -> Error {
        let cause = format!("cannot read a stored provisioning row: {error}");
        Error::new(ErrorCode::ServerError, cause)
    }
}
