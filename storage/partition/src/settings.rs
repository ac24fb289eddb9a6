//! The settings with which a partition is opened.

use std::fmt;
use std::sync::Arc;

use roost_model::{Level, SequenceNumber};

/// Called with the next sequence number whenever it changed and the change is readable.
pub type AppendHook = Arc<dyn Fn(SequenceNumber) + Send + Sync>;

/// Returns the current name of a partition's hub.
pub type HubLabel = Arc<dyn Fn() -> String + Send + Sync>;

/// How a replica is opened.
#[derive(Clone)]
pub struct PartitionSettings {
    /// Called once at open, and after every batch that stored events. Runs on the applying thread:
    /// it must not block.
    pub on_append: AppendHook,
    /// Supplies the `hub` label of metrics. Runs on the applying thread, too.
    pub hub_label: HubLabel,
    /// When session rows are written.
    pub cadence: Cadence,
    /// Permits gaps in the log, for storage test suites. In production a gap means lost entries.
    pub allow_gaps: bool,
    /// The highest supported cluster level. Log entries of a higher level are refused, as an older release would.
    pub newest_level: Level,
}

/// How often dirty session rows are written: after this many events or bytes, whichever comes first.
///
/// Part of the replicated behaviour: all replicas of a partition must use the same values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cadence {
    /// The interval in events. It also bounds how many events are reread when a replica is opened.
    pub events: u64,
    /// The interval in bytes of encoded records.
    pub bytes: u64,
}

impl Default for Cadence {
    fn default() -> Self {
        Self {
            events: 16_384,
            bytes: 8 << 20,
        }
    }
}

impl Default for PartitionSettings {
    fn default() -> Self {
        Self {
            on_append: Arc::new(|_| {}),
            hub_label: Arc::new(String::new),
            cadence: Cadence::default(),
            allow_gaps: false,
            newest_level: Level::NEWEST,
        }
    }
}

impl fmt::Debug for PartitionSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PartitionSettings")
            .field("cadence", &self.cadence)
            .finish_non_exhaustive()
    }
}
