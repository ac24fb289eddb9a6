//! The `[dashboard]` table of the configuration.

use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::time::Duration;

use actix_web::http::Uri;
use serde::{Deserialize, Serialize};

/// The allowed length of a session: from a minute to 30 days.
const SESSION_LIMITS: RangeInclusive<Duration> =
    Duration::from_secs(60)..=Duration::from_secs(30 * 24 * 60 * 60);

/// Where a node serves the dashboard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "UncheckedConfig")]
pub struct DashboardConfig {
    /// Addresses of the listener; none by default, which turns the dashboard off.
    pub listen: Vec<SocketAddr>,
    /// Whether the listener speaks HTTPS. Plain HTTP is allowed on loopback addresses only.
    pub tls: bool,
    /// How long a sign-in lasts. One through an identity provider lasts at most an hour.
    #[serde(with = "humantime_serde")]
    pub session: Duration,
    /// The address at which browsers reach the dashboard, such as `https://ops.example.com`, for the redirect from an
    /// identity provider. By default it is taken from each request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub public_url: Option<String>,
    /// Whether connections from `proxy.from` begin with a PROXY protocol header on this listener too.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub proxy_protocol: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct UncheckedConfig {
    #[serde(default)]
    listen: Vec<SocketAddr>,
    tls: Option<bool>,
    #[serde(default, with = "humantime_serde")]
    session: Option<Duration>,
    public_url: Option<String>,
    #[serde(default)]
    proxy_protocol: bool,
}

impl DashboardConfig {
    /// The port that `roost dashboard` uses by default.
    pub const USUAL_PORT: u16 = 8600;

    /// Returns whether the node serves no dashboard.
    pub fn is_off(&self) -> bool {
        self.listen.is_empty()
    }

    /// Returns whether browsers use HTTPS, to this listener or to a proxy in front of it.
    pub(super) fn is_secure(&self) -> bool {
        self.tls
            || self
                .public_url
                .as_ref()
                .is_some_and(|url| url.starts_with("https:"))
    }
}

impl Default for DashboardConfig {
    fn default() -> Self {
        DashboardConfig {
            listen: Vec::new(),
            tls: true,
            session: Duration::from_secs(8 * 60 * 60),
            public_url: None,
            proxy_protocol: false,
        }
    }
}

impl TryFrom<UncheckedConfig> for DashboardConfig {
    type Error = String;

    fn try_from(raw: UncheckedConfig) -> Result<Self, String> {
        let defaults = DashboardConfig::default();
        let tls = raw.tls.unwrap_or(defaults.tls);
        let session = raw.session.unwrap_or(defaults.session);
        let exposed = raw
            .listen
            .iter()
            .find(|address| !address.ip().is_loopback());
        if let (false, Some(address)) = (tls, exposed) {
            return Err(format!(
                "the dashboard cannot listen on {address} with `tls = false`: plain HTTP needs a loopback address"
            ));
        }
        if !SESSION_LIMITS.contains(&session) {
            return Err(format!(
                "invalid `session` of {} s: must be between 1min and 30days",
                session.as_secs()
            ));
        }
        Ok(DashboardConfig {
            listen: raw.listen,
            tls,
            session,
            public_url: raw.public_url.as_deref().map(parse_origin).transpose()?,
            proxy_protocol: raw.proxy_protocol,
        })
    }
}

/// Returns `scheme://host[:port]`, if the URL has no other part.
fn parse_origin(text: &str) -> Result<String, String> {
    let origin = text.trim_end_matches('/');
    let is_origin = origin.split_once("://").is_some_and(|(scheme, authority)| {
        matches!(scheme, "http" | "https") && !authority.contains(['/', '?', '#', '@'])
    });
    if is_origin && origin.parse::<Uri>().is_ok() {
        return Ok(origin.to_owned());
    }
    Err(format!(
        "invalid `public_url` {text:?}: write https://HOST or https://HOST:PORT, without a path"
    ))
}

#[cfg(test)]
mod tests {
    use super::DashboardConfig;

    fn read(text: &str) -> Result<DashboardConfig, String> {
        serde_json::from_str(text).map_err(|error| error.to_string())
    }

    #[test]
    fn the_config_is_off_by_default_and_round_trips() {
        assert!(read("{}").unwrap().is_off());
        let local = read(r#"{"listen":["127.0.0.1:1"],"tls":false,"session":"1h"}"#).unwrap();
        assert_eq!(read(&serde_json::to_string(&local).unwrap()), Ok(local));
    }

    #[test]
    fn the_error_names_an_invalid_setting() {
        for (text, expected) in [
            (r#"{"listen":["0.0.0.0:1"],"tls":false}"#, "0.0.0.0:1"),
            (r#"{"session":"0s"}"#, "session"),
            (r#"{"session":"31days"}"#, "session"),
            (r#"{"port":1}"#, "port"),
            (r#"{"public_url":"ops.example"}"#, "public_url"),
            (r#"{"public_url":"https://ops.example/ui"}"#, "public_url"),
        ] {
            assert!(read(text).unwrap_err().contains(expected), "{text}");
        }
    }
}
