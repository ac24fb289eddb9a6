//! Error messages that name the cause of a failed path validation.

use webpki::Error;

use super::CertificateError;

/// Names the cause that webpki found.
pub(super) fn path_error(error: Error) -> CertificateError {
    let cause = match error {
        Error::CaUsedAsEndEntity => "it is the certificate of an authority, not of a device",
        Error::EndEntityUsedAsCa => {
            "a certificate between it and the authority may not sign others (it lacks CA:TRUE)"
        }
        Error::UnsupportedCertVersion => {
            "a certificate between it and the authority is of X.509 version 1 or 2, and may not sign others"
        }
        Error::PathLenConstraintViolated => "an authority allows fewer certificates in between",
        Error::NameConstraintViolation => "an authority is constrained to other names",
        Error::RequiredEkuNotFoundContext(_) | Error::EmptyEkuExtension => {
            "its extended key usage lacks clientAuth"
        }
        Error::UnsupportedCriticalExtension => "it has a critical extension that is not known here",
        Error::InvalidSignatureForPublicKey => {
            "its signature is not the authority's, or the authority has an RSA key below 2048 bits"
        }
        Error::UnsupportedSignatureAlgorithmContext(_)
        | Error::UnsupportedSignatureAlgorithmForPublicKeyContext(_) => {
            "it is signed neither with RSA nor with ECDSA over SHA-256, SHA-384 or SHA-512"
        }
        Error::CertExpired { .. } | Error::CertNotValidYet { .. } => {
            "a certificate between it and the authority is not valid now"
        }
        other => return CertificateError::Path(other.to_string()),
    };
    CertificateError::Path(cause.to_owned())
}
