//! Error messages that name the cause of a failed path validation.

use webpki::Error;

use super::CertificateError;

/// Converts a webpki error to one that describes the cause in plain words.
pub(super) fn path_error(error: Error) -> CertificateError {
    let cause = match error {
        Error::CaUsedAsEndEntity => "it is a CA certificate, not a device certificate",
        Error::EndEntityUsedAsCa => {
            "an intermediate certificate may not sign certificates (it lacks CA:TRUE)"
        }
        Error::UnsupportedCertVersion => {
            "an intermediate certificate uses X.509 version 1 or 2, and may not sign certificates"
        }
        Error::PathLenConstraintViolated => "a CA's path length constraint is exceeded",
        Error::NameConstraintViolation => "a CA's name constraints are violated",
        Error::RequiredEkuNotFoundContext(_) | Error::EmptyEkuExtension => {
            "its extended key usage lacks clientAuth"
        }
        Error::UnsupportedCriticalExtension => "it has an unsupported critical extension",
        Error::InvalidSignatureForPublicKey => {
            "it is not signed by the CA, or the CA has an RSA key below 2048 bits"
        }
        Error::UnsupportedSignatureAlgorithmContext(_)
        | Error::UnsupportedSignatureAlgorithmForPublicKeyContext(_) => {
            "it is signed neither with RSA nor with ECDSA over SHA-256, SHA-384 or SHA-512"
        }
        Error::CertExpired { .. } | Error::CertNotValidYet { .. } => {
            "an intermediate certificate is expired or not yet valid"
        }
        other => return CertificateError::Path(other.to_string()),
    };
    CertificateError::Path(cause.to_owned())
}
