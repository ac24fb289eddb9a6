//! Diagnoses why a request got no response.

use std::error::Error;
use std::io;
use std::path::{Path, PathBuf};

use roost_model::Timestamp;
use rustls::{CertificateError, InvalidMessage};
use rustls_pki_types::UnixTime;

/// The environment variables that name an HTTPS proxy, in order of precedence.
const PROXIES: [&str; 4] = ["HTTPS_PROXY", "https_proxy", "ALL_PROXY", "all_proxy"];

/// A failure below HTTP. Its message is worded to follow the server's address.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Failure {
    #[error(
        "presents a certificate of an unknown CA; pass the CA or server certificate with --ca FILE"
    )]
    UnknownAuthority,
    #[error("presents a certificate that is not signed by any certificate in {}; is it the hub's CA?", .0.display())]
    AuthorityMismatch(PathBuf),
    #[error("presents a certificate that is not for this name, but for {0}")]
    NameMismatch(String),
    #[error("presents a certificate that has expired on {}; this machine's clock says {}", format_time(.not_after), format_time(.now))]
    Expired {
        not_after: Timestamp,
        now: Timestamp,
    },
    #[error(
        "presents a certificate that is valid from {} on, and this machine's clock says {}: it is probably slow",
        format_time(.not_before), format_time(.now)
    )]
    NotYetValid {
        not_before: Timestamp,
        now: Timestamp,
    },
    #[error("presents a certificate that names no host; make one with a subjectAltName")]
    NoNames,
    #[error("presents a certificate that cannot be used: {0}")]
    Certificate(String),
    #[error(
        "does not use TLS on this port; the hub's HTTPS port is 443 unless it is configured otherwise"
    )]
    NoTls,
    #[error("refuses TLS: {0}")]
    Tls(String),
}

/// A proxy from the environment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Proxy {
    pub(crate) variable: &'static str,
    /// The proxy's URL, without credentials.
    pub(crate) address: String,
}

/// Returns the TLS failure that caused an error, if any. `ca` is the file of trusted certificates.
pub(super) fn tls_failure(error: &(dyn Error + 'static), ca: Option<&Path>) -> Option<Failure> {
    let tls = chain(error).find_map(|cause| cause.downcast_ref::<rustls::Error>())?;
    Some(match tls {
        rustls::Error::InvalidCertificate(reason) => certificate(reason, ca),
        rustls::Error::InvalidMessage(InvalidMessage::InvalidContentType) => Failure::NoTls,
        other => Failure::Tls(other.to_string()),
    })
}

fn certificate(reason: &CertificateError, ca: Option<&Path>) -> Failure {
    let message = reason.to_string();
    match reason {
        CertificateError::NotValidForNameContext { presented, .. } => {
            let names: Vec<&str> = presented.iter().map(|name| plain_name(name)).collect();
            match &names[..] {
                [] => Failure::NoNames,
                names => Failure::NameMismatch(names.join(", ")),
            }
        }
        CertificateError::ExpiredContext { time, not_after } => Failure::Expired {
            not_after: timestamp(*not_after),
            now: timestamp(*time),
        },
        CertificateError::NotValidYetContext { time, not_before } => Failure::NotYetValid {
            not_before: timestamp(*not_before),
            now: timestamp(*time),
        },
        _ if message.contains("UnsupportedCertVersion") => Failure::NoNames,
        // A server that presents a CA certificate as its own is self-signed.
        // A bad signature means another CA of the same name, such as that of a second cluster.
        CertificateError::UnknownIssuer | CertificateError::BadSignature => unknown_issuer(ca),
        _ if message.contains("CaUsedAsEndEntity") => unknown_issuer(ca),
        _ => Failure::Certificate(message),
    }
}

fn unknown_issuer(ca: Option<&Path>) -> Failure {
    match ca {
        Some(file) => Failure::AuthorityMismatch(file.to_owned()),
        None => Failure::UnknownAuthority,
    }
}

/// Extracts the name from `DnsName("hub.example")` or `IpAddress(10.0.0.1)`.
fn plain_name(name: &str) -> &str {
    let inner = name
        .split_once('(')
        .and_then(|(_, rest)| rest.strip_suffix(')'));
    inner.unwrap_or(name).trim_matches('"')
}

fn timestamp(time: UnixTime) -> Timestamp {
    Timestamp::from_secs(time.as_secs())
}

/// Returns the proxy that an error came from.
pub(super) fn failed_proxy(error: &(dyn Error + 'static)) -> Option<Proxy> {
    let tunnel = chain(error).any(|cause| cause.to_string().starts_with("tunnel error"));
    tunnel
        .then(|| proxy(|name| std::env::var(name).ok()))
        .flatten()
}

fn proxy(value: impl Fn(&str) -> Option<String>) -> Option<Proxy> {
    PROXIES.into_iter().find_map(|variable| {
        let address = value(variable).filter(|address| !address.is_empty())?;
        let address = match address.rsplit_once('@') {
            Some((before, host)) => {
                let scheme = before.split_once("://").map(|(scheme, _)| scheme);
                scheme.map_or_else(|| host.to_owned(), |scheme| format!("{scheme}://{host}"))
            }
            None => address,
        };
        Some(Proxy { variable, address })
    })
}

/// Returns the innermost error, which is the most specific, such as "connection refused".
pub(super) fn root_cause(error: &(dyn Error + 'static)) -> String {
    let root = chain(error).last();
    root.map(ToString::to_string).unwrap_or_default()
}

/// Returns whether the peer disconnected during the TLS handshake or the response.
pub(super) fn is_disconnect(root_cause: &str) -> bool {
    let message = [
        "tls handshake eof",
        "connection closed before message completed",
        "Connection reset by peer",
    ];
    message
        .iter()
        .any(|message| root_cause.starts_with(message))
}

/// Returns whether the error is a failed DNS lookup.
pub(super) fn is_dns_error(error: &(dyn Error + 'static)) -> bool {
    chain(error).any(|cause| cause.to_string().starts_with("dns error"))
}

/// Iterates over an error and its sources.
fn chain<'e>(error: &'e (dyn Error + 'static)) -> impl Iterator<Item = &'e (dyn Error + 'static)> {
    std::iter::successors(Some(error), |error| {
        let error: &'e (dyn Error + 'static) = *error;
        // `io::Error::source` skips the wrapped error, so use `get_ref`.
        let inner = error
            .downcast_ref::<io::Error>()
            .and_then(io::Error::get_ref);
        match inner {
            Some(inner) => Some(inner),
            None => error.source(),
        }
    })
}

/// Formats a time without fractional seconds.
fn format_time(time: &Timestamp) -> String {
    let iso = time.to_iso();
    format!("{}Z", iso.get(..19).unwrap_or(&iso))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(reason: CertificateError, ca: Option<&str>) -> String {
        let error = io::Error::new(
            io::ErrorKind::InvalidData,
            rustls::Error::InvalidCertificate(reason),
        );
        tls_failure(&error, ca.map(Path::new)).unwrap().to_string()
    }

    #[test]
    fn each_tls_failure_has_its_own_advice() {
        let at = |seconds| UnixTime::since_unix_epoch(std::time::Duration::from_secs(seconds));
        let slow = CertificateError::NotValidYetContext {
            time: at(86_400),
            not_before: at(172_800),
        };
        assert!(
            message(slow, None).contains("1970-01-02")
                && message(CertificateError::UnknownIssuer, None).contains("--ca FILE")
        );
        let other = message(CertificateError::UnknownIssuer, Some("ca.pem"));
        assert!(
            other.contains("ca.pem") && !other.contains("--ca"),
            "{other}"
        );
        let name = CertificateError::NotValidForNameContext {
            expected: rustls_pki_types::ServerName::try_from("hub").unwrap(),
            presented: vec![
                "DnsName(\"a.example\")".to_owned(),
                "IpAddress(10.0.0.1)".to_owned(),
            ],
        };
        assert!(message(name, Some("ca.pem")).ends_with("for a.example, 10.0.0.1"));
    }

    #[test]
    fn a_port_without_tls_is_reported() {
        let tls = rustls::Error::InvalidMessage(InvalidMessage::InvalidContentType);
        let error = io::Error::new(io::ErrorKind::InvalidData, tls);
        assert_eq!(tls_failure(&error, None), Some(Failure::NoTls));
        assert_eq!(tls_failure(&io::Error::other("else"), None), None);
    }

    #[test]
    fn the_effective_proxy_is_shown_without_its_password() {
        let value = |name: &str| match name {
            "https_proxy" => Some("http://me:secret@10.0.0.1:3128".to_owned()),
            "ALL_PROXY" => Some("http://other".to_owned()),
            "HTTPS_PROXY" => Some(String::new()),
            _ => None,
        };
        let expected = Proxy {
            variable: "https_proxy",
            address: "http://10.0.0.1:3128".to_owned(),
        };
        assert_eq!(proxy(value), Some(expected));
        assert_eq!(proxy(|_| None), None);
    }
}
