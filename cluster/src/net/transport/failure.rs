//! Actionable messages for failed TLS handshakes between nodes.

use std::io;

use tokio_rustls::rustls::{AlertDescription, CertificateError, Error};

/// Replaces the message of a known TLS error with an explanation, keeping its kind.
pub(super) fn explain(error: io::Error) -> io::Error {
    let inner = error.get_ref().and_then(|inner| inner.downcast_ref());
    if let Some(Error::InvalidCertificate(reason)) = inner
        && let Some(explanation) = describe_certificate_error(reason, "the peer's")
    {
        return io::Error::new(error.kind(), explanation);
    }
    let explanation = match inner {
        Some(Error::AlertReceived(alert)) => describe_alert(*alert),
        Some(Error::NoCertificatesPresented) => Some(
            "the peer presents no certificate, so it is not a node: only nodes connect to this port",
        ),
        Some(Error::InvalidMessage(_)) => Some(
            "the peer does not speak TLS, so it is not a node: only nodes connect to this port",
        ),
        _ if error.kind() == io::ErrorKind::UnexpectedEof => {
            Some("the peer closed the connection during the TLS handshake")
        }
        _ => None,
    };
    match explanation {
        Some(explanation) => io::Error::new(error.kind(), explanation),
        None => error,
    }
}

/// Explains why the peer refuses this node's certificate.
fn describe_alert(alert: AlertDescription) -> Option<&'static str> {
    Some(match alert {
        AlertDescription::CertificateExpired => {
            "the peer considers this node's certificate expired: check its expiry date, and the clocks of \
             both machines"
        }
        AlertDescription::UnknownCA | AlertDescription::DecryptError => {
            "the peer does not trust the CA of this node's certificate: its `ca` file must contain it"
        }
        AlertDescription::BadCertificate | AlertDescription::CertificateUnknown => {
            "the peer refuses this node's certificate: see its log, and whether the certificate is of this node's id"
        }
        _ => return None,
    })
}

/// Explains why this node refuses a certificate, in a sentence that starts with `whose`.
pub(super) fn describe_certificate_error(reason: &CertificateError, whose: &str) -> Option<String> {
    let fault = match reason {
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => {
            "has expired: reissue it, or check the clocks of both machines"
        }
        CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
            "is not valid yet: check the clocks of both machines"
        }
        CertificateError::UnknownIssuer => {
            "was issued by a CA that is not in this node's `ca` file"
        }
        CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
            "is that of another node: check the address, and its `certificate` setting"
        }
        _ => return None,
    };
    Some(format!("{whose} certificate {fault}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_error_identifies_the_invalid_certificate() {
        let explain =
            |error| explain(io::Error::new(io::ErrorKind::InvalidData, error)).to_string();
        let theirs = explain(Error::InvalidCertificate(CertificateError::Expired));
        assert!(
            theirs.starts_with("the peer's certificate has expired"),
            "{theirs}"
        );
        let ours = explain(Error::AlertReceived(AlertDescription::CertificateExpired));
        assert!(
            ours.starts_with("the peer considers this node's certificate"),
            "{ours}"
        );
    }

    #[test]
    fn an_unknown_error_keeps_its_message() {
        let error = io::Error::from(io::ErrorKind::ConnectionReset);
        let before = error.to_string();
        assert_eq!(explain(error).to_string(), before);
    }
}
