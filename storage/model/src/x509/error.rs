use crate::time::Timestamp;

/// Client certificate errors. The messages are for operators and are never sent to devices.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CertificateError {
    #[error("the certificate cannot be read")]
    Malformed,
    #[error("the certificate is not valid before {0}")]
    NotYetValid(Timestamp),
    #[error("the certificate expired at {0}")]
    Expired(Timestamp),
    /// For a `selfSigned` identity.
    #[error("the certificate's thumbprint {0} is not registered for the identity")]
    OtherThumbprint(String),
    /// For a `certificateAuthority` identity. `found` is truncated to 128 characters.
    #[error("the certificate's common name is {found:?}; it must be {expected:?}")]
    OtherCommonName { found: String, expected: String },
    #[error("no registered authority has signed the certificate, issued by {0:?}")]
    UnknownAuthority(String),
    #[error("the certificate's CA {0} is not verified: possession of its key is not proven")]
    UnverifiedAuthority(String),
    #[error("a certificate of the CA {0} is expired or not yet valid")]
    AuthorityOutOfDate(String),
    /// The serial number in hexadecimal.
    #[error("the certificate {0} was revoked")]
    Revoked(String),
    /// Path validation by rustls-webpki failed: constraints, key usage, signature algorithms.
    #[error("the certificate's path is not valid: {0}")]
    Path(String),
}
