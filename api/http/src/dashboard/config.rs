//! The `[dashboard]` table of the configuration.

use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The allowed length of a session: from a minute to 30 days.
const SESSION_LIMITS: RangeInclusive<Duration> =
    Duration::from_secs(60)..=Duration::from_secs(30 * 24 * 60 * 60);

/// Where a node serves the dashboard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Unchecked")]
#[non_exhaustive]
pub struct DashboardConfig {
    /// Addresses of the listener; none by default, which turns the dashboard off.
    pub listen: Vec<SocketAddr>,
    /// Whether the listener speaks HTTPS. Plain HTTP is allowed on loopback addresses only.
    pub tls: bool,
    /// How long a sign-in lasts.
    #[serde(with = "humantime_serde")]
    pub session: Duration,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Unchecked {
    #[serde(default)]
    listen: Vec<SocketAddr>,
    tls: Option<bool>,
    #[serde(default, with = "humantime_serde")]
    session: Option<Duration>,
}

impl DashboardConfig {
    /// The port that `roost dashboard` uses by default.
    pub const USUAL_PORT: u16 = 8600;

    /// Returns whether the node serves no dashboard.
    pub fn is_off(&self) -> bool {
        self.listen.is_empty()
    }
}

impl Default for DashboardConfig {
    fn default() -> Self {
        DashboardConfig {
            listen: Vec::new(),
            tls: true,
            session: Duration::from_secs(8 * 60 * 60),
        }
    }
}

impl TryFrom<Unchecked> for DashboardConfig {
    type Error = String;

    fn try_from(given: Unchecked) -> Result<Self, String> {
        let defaults = DashboardConfig::default();
        let tls = given.tls.unwrap_or(defaults.tls);
        let session = given.session.unwrap_or(defaults.session);
        let exposed = given.listen.iter().find(|one| !one.ip().is_loopback());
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
            listen: given.listen,
            tls,
            session,
        })
    }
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
    fn a_wrong_setting_is_refused_by_name() {
        for (text, named) in [
            (r#"{"listen":["0.0.0.0:1"],"tls":false}"#, "0.0.0.0:1"),
            (r#"{"session":"0s"}"#, "session"),
            (r#"{"session":"31days"}"#, "session"),
            (r#"{"port":1}"#, "port"),
        ] {
            assert!(read(text).unwrap_err().contains(named), "{text}");
        }
    }
}
