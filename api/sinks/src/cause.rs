//! The causes of failures for which an endpoint test has a diagnosis.

/// A cause that a [`FailureKind`](roost_model::routing::FailureKind) does not tell apart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cause {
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
    pub(crate) fn find(text: &str, phrases: &[(&str, Self)]) -> Option<Self> {
        let found = phrases.iter().find(|(phrase, _)| text.contains(*phrase));
        found.map(|(_, cause)| *cause)
    }
}
