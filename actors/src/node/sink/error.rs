//! The error of all sinks, and the causes for which an endpoint test has a diagnosis.

use std::time::Duration;

use roost_model::routing::{Failure, FailureKind};

/// A [`Failure`] with its cause, which is set where the failure occurs.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct SinkError {
    pub kind: FailureKind,
    pub reason: String,
    pub retry_after: Option<Duration>,
    pub cause: Option<Cause>,
}

impl SinkError {
    pub fn new(kind: FailureKind, reason: impl AsRef<str>) -> Self {
        Failure::new(kind, reason).into()
    }

    /// Sets the cause, unless `cause` is `None`.
    pub fn with_cause(mut self, cause: impl Into<Option<Cause>>) -> Self {
        self.cause = cause.into().or(self.cause);
        self
    }
}

impl From<Failure> for SinkError {
    fn from(failure: Failure) -> Self {
        Self {
            kind: failure.kind,
            reason: failure.reason,
            retry_after: failure.retry_after,
            cause: None,
        }
    }
}

impl From<SinkError> for Failure {
    fn from(error: SinkError) -> Self {
        Self {
            kind: error.kind,
            reason: error.reason,
            retry_after: error.retry_after,
        }
    }
}

/// A cause that a [`FailureKind`] does not tell apart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    DeniedNetwork,
    Unreachable,
    CertificateName,
    /// The server's certificate has expired, or is not valid yet.
    CertificateValidity,
    UntrustedCertificate,
    ClientCertificate,
    /// The server has no TLS, or has ended the handshake.
    TlsHandshake,
    HttpsRequired,
    ClosedWithoutResponse,
    WrongRegion,
    /// The database or virtual host in the URL cannot be opened.
    UnknownNamespace,
    WrongColumns,
    ReadOnlyReplica,
    NotADirectory,
    FolderOfAnotherHub,
    ReadOnlyFolder,
    UnusableFolder,
    ForbiddenSubject,
    ForbiddenTopic,
    MissingRight,
}

impl Cause {
    /// Returns the cause of the first of `phrases` that occurs in a library's or server's `text`.
    pub fn find(text: &str, phrases: &[(&str, Self)]) -> Option<Self> {
        let found = phrases.iter().find(|(phrase, _)| text.contains(*phrase));
        found.map(|(_, cause)| *cause)
    }
}
