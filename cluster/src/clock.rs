//! The source of time. Replicated code never reads a clock: it uses the timestamp in the log entry.

use std::time::Duration;

use roost_model::Timestamp;
use rustix::time::{ClockId, clock_gettime};

/// The clocks of a machine, or simulated ones.
pub trait Clock: Send + Sync + std::fmt::Debug + 'static {
    /// Milliseconds since the Unix epoch. May jump; users must not rely on it going forward.
    fn now(&self) -> Timestamp;

    /// Returns the time since boot, including suspension. It is monotonic and cannot be set, but may drift slightly.
    fn uptime(&self) -> Duration {
        let up = clock_gettime(ClockId::Boottime);
        Duration::new(up.tv_sec.max(0) as u64, up.tv_nsec.max(0) as u32)
    }
}

/// The operating system's clocks.
#[derive(Debug, Clone, Copy, Default)]
pub struct SystemClock;

// === impl SystemClock ===

impl Clock for SystemClock {
    #[expect(
        clippy::disallowed_methods,
        reason = "this is the one place that reads the clock"
    )]
    fn now(&self) -> Timestamp {
        let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
        Timestamp(since.map_or(0, |since| since.as_millis() as u64))
    }
}
