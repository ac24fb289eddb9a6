//! The refusals of certificate requests, and their codes in each protocol.

use std::time::Duration;

use roost_actors::HubError;
use roost_model::ErrorCode;
use roost_model::issued::MAX_CERTIFICATES_PER_HOUR;

use crate::error::Error;

/// Why a device gets no certificate. `Display` gives the cause, for the log; [`IssueError::message`] is for the client.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum IssueError {
    /// The PKCS #10 request is not acceptable.
    #[error("invalid csr: {0}")]
    InvalidRequest(String),
    /// No CA signs for this client.
    #[error("no certificate can be issued: {0}")]
    Forbidden(String),
    /// The device must wait this long.
    #[error("a device can get at most {MAX_CERTIFICATES_PER_HOUR} new certificates in an hour")]
    TooMany(Duration),
    #[error(transparent)]
    Other(#[from] Error),
}

impl IssueError {
    pub(crate) fn forbidden(cause: impl Into<String>) -> Self {
        Self::Forbidden(cause.into())
    }

    /// Returns the error code of a renewal. [`ErrorCode`] lacks the first two.
    pub fn number(&self) -> u32 {
        match self {
            Self::InvalidRequest(_) => 400_040,
            Self::Forbidden(_) => 403_000,
            Self::TooMany(_) => ErrorCode::ThrottleBacklogLimitExceeded.number(),
            Self::Other(error) => error.code().number(),
        }
    }

    pub fn http_status(&self) -> u16 {
        (self.number() / 1000) as u16
    }

    /// Returns the text for the client.
    pub fn message(&self) -> String {
        match self {
            Self::Other(error) => error.message().to_owned(),
            _ => self.to_string(),
        }
    }

    /// Returns the seconds after which a retry can help.
    pub fn retry_after(&self) -> Option<u64> {
        match self {
            Self::TooMany(wait) => Some(wait.as_secs() + 1),
            Self::Other(error) if error.is_transient() => Some(1),
            _ => None,
        }
    }
}

impl From<HubError> for IssueError {
    fn from(error: HubError) -> Self {
        Self::Other(error.into())
    }
}

/// Converts to the error of a registration.
impl From<IssueError> for Error {
    fn from(error: IssueError) -> Error {
        match error {
            IssueError::Other(error) => error,
            IssueError::TooMany(_) => Error::new(ErrorCode::ThrottlingException, error.to_string()),
            _ => Error::invalid(error.to_string()),
        }
    }
}
