//! The URL at which clients download the revocation list for a server certificate.

use std::net::IpAddr;
use std::str::FromStr;

use roost_model::x509::thumbprints;

use super::issued::ServerName;

/// The number of hexadecimal digits of the CA's thumbprint in a default URL.
const THUMBPRINT_DIGITS: usize = 16;

/// An `http://` URL (RFC 5280 §4.2.1.13).
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DistributionPoint(String);

/// The error for a string that clients could not use as a distribution point.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "`{0}` must be an http:// URL with a path and no fragment, such as http://hub.example.com:8443/ca.crl"
)]
pub(crate) struct InvalidDistributionPoint(String);

impl DistributionPoint {
    /// Returns the URL at the HTTPS port of `host`, which also serves the list by plain HTTP; `None` for a wildcard.
    ///
    /// The path identifies the CA, given in DER. .NET caches a list by its URL and its issuer's name until it expires,
    /// so it would check a new CA of the same name against the old one's list.
    pub(super) fn at(host: &ServerName, authority: &[u8]) -> Option<Self> {
        let host = match host {
            ServerName::Dns(name) if name.starts_with('*') => return None,
            ServerName::Address(IpAddr::V6(address)) => format!("[{address}]"),
            host => host.to_string(),
        };
        let [_, mut thumbprint] = thumbprints(authority);
        thumbprint.truncate(THUMBPRINT_DIGITS);
        Some(Self(format!("http://{host}:443/crl/{thumbprint}.crl")))
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for DistributionPoint {
    type Err = InvalidDistributionPoint;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match reqwest::Url::parse(text) {
            Ok(url) if url.scheme() == "http" && url.path() != "/" && url.fragment().is_none() => {
                Ok(Self(url.into()))
            }
            _ => Err(InvalidDistributionPoint(text.to_owned())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_url_has_the_host_and_differs_for_each_ca() {
        let at =
            |host: &str, authority: &[u8]| DistributionPoint::at(&host.parse().unwrap(), authority);
        let url = at("::1", b"one").unwrap();
        assert!(url.as_str().starts_with("http://[::1]:443/crl/"), "{url:?}");
        assert_ne!(at("::1", b"other"), Some(url));
        assert_eq!(at("*.example.com", b"one"), None);
    }

    #[test]
    fn only_an_http_url_with_a_path_is_accepted() {
        assert!(
            "http://hub:8443/ca.crl"
                .parse::<DistributionPoint>()
                .is_ok()
        );
        for text in [
            "https://hub/ca.crl",
            "http://hub",
            "hub/ca.crl",
            "http://hub/a#b",
        ] {
            assert!(text.parse::<DistributionPoint>().is_err(), "{text}");
        }
    }
}
