//! The configuration of this layer.

use std::time::Duration;

/// Timeouts and intervals of sessions and leaders.
#[derive(Debug, Clone, serde::Serialize, serde::Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Timings {
    /// How long sessions may stay unconfirmed after a leader change or a lost edge.
    #[serde(with = "humantime_serde")]
    pub session_grace: Duration,
    /// How long a connection may outlive its token, so that a device whose clock is behind, or that
    /// renews late, keeps its connection. IoT Hub itself takes five to ten minutes.
    #[serde(with = "humantime_serde")]
    pub token_grace: Duration,
    /// A device actor that was idle for this long is stopped.
    #[serde(with = "humantime_serde")]
    pub passivate_after: Duration,
    /// The time over which a stopping node spreads the disconnects of its devices.
    #[serde(with = "humantime_serde")]
    pub drain: Duration,
    /// How often event retention is enforced.
    #[serde(with = "humantime_serde")]
    pub retention_interval: Duration,
}

impl Timings {
    /// The default `drain`.
    pub const DRAIN: Duration = Duration::from_secs(10);
}

impl Default for Timings {
    fn default() -> Timings {
        Timings {
            session_grace: Duration::from_secs(10),
            token_grace: Duration::from_secs(10),
            passivate_after: Duration::from_secs(15),
            drain: Timings::DRAIN,
            retention_interval: Duration::from_secs(30),
        }
    }
}
