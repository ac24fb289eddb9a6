//! The HTTPS client for hubs and identity providers.

use std::net::IpAddr;
use std::time::Duration;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC};
use reqwest::Url;

use super::{ServiceError, failure};

pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Everything but the unreserved characters of RFC 3986.
pub(super) const SEGMENT: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');

/// Builds an HTTPS client for these hosts, with the environment's proxy. Without `tls` it trusts the system's CAs.
///
/// # Errors
/// The system's TLS or proxy settings are unusable.
pub(crate) fn http_client(
    tls: Option<rustls::ClientConfig>,
    hosts: &[String],
) -> Result<reqwest::Client, ServiceError> {
    build_client(reqwest::Client::builder(), tls, hosts)
}

/// Like [`http_client`], from a builder with further options.
pub(super) fn build_client(
    builder: reqwest::ClientBuilder,
    tls: Option<rustls::ClientConfig>,
    hosts: &[String],
) -> Result<reqwest::Client, ServiceError> {
    // WebSockets need HTTP/1.1.
    let mut builder = builder
        .http1_only()
        .connect_timeout(CONNECT_TIMEOUT)
        .user_agent(concat!("roost/", env!("CARGO_PKG_VERSION")));
    if let Some(mut tls) = tls {
        tls.alpn_protocols = vec![b"http/1.1".to_vec()];
        builder = builder.tls_backend_preconfigured(tls);
    }
    if hosts.iter().all(|host| is_loopback(host)) {
        builder = builder.no_proxy();
    }
    let unusable = |error: reqwest::Error| ServiceError::Client(failure::root_cause(&error));
    builder.build().map_err(unusable)
}

/// Returns a URL's `host[:port]`.
pub(super) fn host_of(url: &Url) -> String {
    let host = url.host_str().unwrap_or_default();
    match url.port() {
        Some(port) => format!("{host}:{port}"),
        None => host.to_owned(),
    }
}

/// Returns the host of `host[:port]`.
pub(crate) fn without_port(host: &str) -> &str {
    match host.rsplit_once(':') {
        Some((name, port)) if port.parse::<u16>().is_ok() => name,
        _ => host,
    }
}

/// Returns whether `host[:port]` is this machine. Such hosts bypass the proxy, as in Go and browsers, because the proxy
/// would connect to its own machine instead.
pub(crate) fn is_loopback(host: &str) -> bool {
    let name = without_port(host).trim_matches(['[', ']']);
    match name.parse::<IpAddr>() {
        Ok(address) => address.is_loopback(),
        Err(_) => name.eq_ignore_ascii_case("localhost"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loopback_hosts_bypass_the_proxy() {
        for host in ["127.0.0.1", "127.9.0.1:8443", "localhost:443", "[::1]:443"] {
            assert!(is_loopback(host), "{host}");
        }
        for host in ["hub.example", "10.0.0.1:443", "localhost.example"] {
            assert!(!is_loopback(host), "{host}");
        }
    }
}
