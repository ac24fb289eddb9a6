//! The options with which a node is launched.

use std::time::Duration;

use crate::config::NodeSettings;
use crate::runtime::ConsensusRuntime;
use crate::store::DiskTimeouts;
use crate::zone::Zone;

/// The optional parts of [`Cluster::launch`](crate::Cluster::launch).
#[derive(Debug, Clone, Default)]
pub struct LaunchOptions {
    pub(super) runtime: Option<ConsensusRuntime>,
    pub(super) zone: Option<Zone>,
    pub(super) disk_timeouts: DiskTimeouts,
    pub(super) placement_reserve_bytes: Option<u64>,
    pub(super) background_yield_latency: Option<Duration>,
    pub(super) disk_reserve_bytes: Option<u64>,
    pub(super) standby_check_timeout: Option<Duration>,
}

impl LaunchOptions {
    /// Sets the runtime for Raft and the links between nodes. Defaults to the caller's runtime.
    #[must_use]
    pub fn runtime(mut self, runtime: ConsensusRuntime) -> LaunchOptions {
        self.runtime = Some(runtime);
        self
    }

    /// Names this node's rack or site.
    #[must_use]
    pub fn zone(mut self, zone: Option<Zone>) -> LaunchOptions {
        self.zone = zone;
        self
    }

    /// Takes the timeouts for a hung disk from the node's settings.
    #[must_use]
    pub fn disk_timeouts(mut self, settings: &NodeSettings) -> LaunchOptions {
        let timeouts = &mut self.disk_timeouts;
        timeouts.stall = settings.disk_stall_timeout.unwrap_or(timeouts.stall);
        timeouts.exit = settings.disk_exit_timeout.unwrap_or(timeouts.exit);
        self
    }

    /// Sets [`NodeSettings::placement_reserve_bytes`].
    #[must_use]
    pub fn placement_reserve_bytes(mut self, bytes: Option<u64>) -> LaunchOptions {
        self.placement_reserve_bytes = bytes;
        self
    }

    /// Sets [`NodeSettings::standby_check_timeout`].
    #[must_use]
    pub fn standby_check_timeout(mut self, timeout: Option<Duration>) -> LaunchOptions {
        self.standby_check_timeout = timeout;
        self
    }

    /// Sets [`NodeSettings::background_yield_latency`].
    #[must_use]
    pub fn background_yield_latency(mut self, latency: Option<Duration>) -> LaunchOptions {
        self.background_yield_latency = latency;
        self
    }

    /// Sets [`NodeSettings::disk_reserve_bytes`].
    #[must_use]
    pub fn disk_reserve_bytes(mut self, bytes: Option<u64>) -> LaunchOptions {
        self.disk_reserve_bytes = bytes;
        self
    }
}
