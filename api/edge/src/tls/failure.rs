//! Explains failed TLS handshakes for the log.

use std::io::{self, ErrorKind};

use rustls::{AlertDescription, CertificateError, Error, PeerIncompatible};

use crate::opening::{CertificateTypes, DetectedProtocol};
use crate::proxy::Arrival;

/// Advice for clients that do not support ECDSA.
const RSA_HINT: &str =
    "`roost pki issue server --rsa` makes one, which goes under `[[tls.additional]]`";

const OLD_VERSION: &str =
    "the client speaks TLS 1.0 or 1.1 only; TLS 1.2 is the minimum supported version";
const NEEDS_CBC: &str = "the client offers CBC, but supports none of this hub's cipher suites; rebuild it with ECDHE \
    and AES-GCM, or end its TLS at a proxy";

/// A fatal TLS alert record (RFC 5246 §7.2), without its description byte.
const FATAL_ALERT_PREFIX: [u8; 6] = [21, 3, 3, 0, 2, 2];
const HANDSHAKE_FAILURE: u8 = 40;
const DECODE_ERROR: u8 = 50;

impl Arrival {
    /// Returns the alert to send if the client's first bytes show that a handshake cannot succeed.
    pub fn alert(&self) -> Option<[u8; 7]> {
        let description = match self.opening {
            DetectedProtocol::Tls(hello) if hello.certificates().is_none() => HANDSHAKE_FAILURE,
            DetectedProtocol::Tls(_) => return None,
            _ => DECODE_ERROR,
        };
        let mut alert = [description; 7];
        alert[..FATAL_ALERT_PREFIX.len()].copy_from_slice(&FATAL_ALERT_PREFIX);
        Some(alert)
    }

    /// Returns the cause and the remedy if the client offers only a version or cipher suites that are obsolete.
    pub(crate) fn outdated_tls(&self) -> Option<&'static str> {
        match self.opening {
            DetectedProtocol::Tls(hello) if hello.has_old_version => Some(OLD_VERSION),
            DetectedProtocol::Tls(hello) if hello.needs_cbc => Some(NEEDS_CBC),
            _ => None,
        }
    }

    /// The reason why this connection's handshake failed, for the log.
    pub fn failure(&self, error: &io::Error) -> String {
        if let Some(cause) = self.outdated_tls() {
            return cause.to_owned();
        }
        let inner = error.get_ref().and_then(|inner| inner.downcast_ref());
        let explanation = match (self.opening, inner) {
            (DetectedProtocol::Tls(hello), Some(Error::PeerIncompatible(reason))) => {
                explain_incompatibility(reason, hello.certificates())
            }
            (DetectedProtocol::Tls(_), Some(Error::AlertReceived(alert))) => explain_alert(*alert),
            (_, Some(Error::InvalidCertificate(CertificateError::BadSignature))) => Some(
                "the client's certificate does not match its key, or the key is of an unsupported kind, such as P-521 or RSA \
                 below 2,048 bits"
                    .to_owned(),
            ),
            (_, Some(Error::NoApplicationProtocol)) => {
                Some("the client's ALPN list lacks http/1.1, which this port requires".to_owned())
            }
            (DetectedProtocol::Tls(_), _) => None,
            (opening, _) => Some(explain_missing_tls(opening)),
        };
        explanation.unwrap_or_else(|| match error.kind() {
            ErrorKind::TimedOut => "the client took too long".to_owned(),
            _ => error.to_string(),
        })
    }
}

fn explain_missing_tls(opening: DetectedProtocol) -> String {
    match opening {
        DetectedProtocol::Proxy => {
            "the client sent a PROXY protocol header; if it is a load balancer of yours, name its \
             address in the setting `proxy.from`"
                .to_owned()
        }
        DetectedProtocol::Plain(protocol) => {
            format!(
                "the client speaks {protocol} without TLS, which this port requires; enable TLS in the client"
            )
        }
        DetectedProtocol::OldSsl => {
            "the client begins with SSL 2; TLS 1.2 is the minimum supported version".to_owned()
        }
        DetectedProtocol::Tls(_) | DetectedProtocol::Other => {
            "the client does not speak TLS, which this port requires".to_owned()
        }
    }
}

/// Describes the capability that the client lacks.
fn explain_incompatibility(
    reason: &PeerIncompatible,
    supported: CertificateTypes,
) -> Option<String> {
    use PeerIncompatible as Reason;
    Some(match reason {
        Reason::NoCipherSuitesInCommon | Reason::NoSignatureSchemesInCommon => {
            match (supported.rsa, supported.ecdsa) {
                (true, false) => {
                    format!("the client accepts RSA certificates only, and this node has none: {RSA_HINT}")
                }
                (false, true) => "the client accepts ECDSA certificates only, and this node has none: \
                     `roost pki issue server` makes one"
                    .to_owned(),
                _ => "the client supports none of this hub's cipher suites or signature schemes: ECDHE with AES-GCM or \
                     ChaCha20-Poly1305, and SHA-256"
                    .to_owned(),
            }
        }
        Reason::SignatureAlgorithmsExtensionRequired => {
            "the client names no signature algorithms, and \
             so supports SHA-1 only; its TLS library is too old"
                .to_owned()
        }
        Reason::Tls12NotOffered | Reason::Tls12NotOfferedOrEnabled => OLD_VERSION.to_owned(),
        Reason::NoKxGroupsInCommon | Reason::NamedGroupsExtensionRequired => {
            "the client supports none of this hub's key exchanges: ECDHE with X25519, P-256 or P-384"
                .to_owned()
        }
        _ => return None,
    })
}

/// Describes why the client refused this node's certificate.
fn explain_alert(alert: AlertDescription) -> Option<String> {
    let explanation = match alert {
        AlertDescription::UnknownCA => {
            "the client does not trust the CA that signed this node's certificate (alert unknown_ca); give \
             it the CA's certificate"
        }
        AlertDescription::DecryptError => {
            "the client does not trust the CA that signed this node's certificate, but another one of the \
             same name (alert decrypt_error), such as that of an earlier `roost dev`; give it the current CA's certificate"
        }
        AlertDescription::CertificateExpired => {
            "the client considers this node's certificate expired or not yet valid (alert certificate_expired); check \
             its expiry date, and the client's clock"
        }
        AlertDescription::BadCertificate => {
            "the client refuses this node's certificate (alert bad_certificate), most often because it does not \
             cover the name that the client dials: `roost pki issue server --dns … --ip …` has to name all of them"
        }
        AlertDescription::CertificateUnknown => {
            "the client refuses this node's certificate (alert certificate_unknown), most often because it does \
             not trust its CA, or dials a name that the certificate does not cover"
        }
        AlertDescription::UnsupportedCertificate => {
            "the client cannot read this node's certificate, or that of its CA (alert \
             unsupported_certificate)"
        }
        AlertDescription::ProtocolVersion => {
            "the client does not support the TLS version that the hub selected (alert protocol_version)"
        }
        AlertDescription::HandshakeFailure => {
            "the client has no TLS parameters in common with this hub (alert handshake_failure)"
        }
        _ => return None,
    };
    Some(explanation.to_owned())
}

#[cfg(test)]
mod tests;
