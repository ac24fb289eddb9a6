//! The error type of this crate.

use roost_actors::HubError;
use roost_model::ErrorCode;

/// A failed read: its service error code and a description.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct MonitorError {
    code: ErrorCode,
    reason: String,
}

impl MonitorError {
    pub(crate) fn new(code: ErrorCode, reason: impl Into<String>) -> Self {
        let reason = reason.into();
        MonitorError { code, reason }
    }

    pub(crate) fn invalid(reason: impl Into<String>) -> Self {
        MonitorError::new(ErrorCode::ArgumentInvalid, reason)
    }

    pub(crate) fn unavailable(reason: impl Into<String>) -> Self {
        MonitorError::new(ErrorCode::ServiceUnavailable, reason)
    }

    /// Returns the service's error code.
    pub fn code(&self) -> ErrorCode {
        self.code
    }
}

impl From<HubError> for MonitorError {
    fn from(error: HubError) -> Self {
        MonitorError::new(error.code(), error.to_string())
    }
}
