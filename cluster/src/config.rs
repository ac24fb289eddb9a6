//! Configuration of the cluster layer.

use std::net::SocketAddr;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;

use roost_model::{Level, NodeId};
use serde::{Deserialize, Serialize};

use crate::net::transport::tcp::CertificatePaths;
use crate::zone::Zone;

/// The `[cluster]` table of a node's configuration.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClusterSettings {
    /// Name that all nodes of the cluster share; links between differing names are refused.
    #[serde(default = "default_name")]
    pub name: String,
    /// This node's number, 1 or more; never reused once the node was removed.
    pub node_id: u64,
    /// The address on which to accept connections from peers.
    pub listen: SocketAddr,
    /// The address that peers dial, `host:port`. Without it and without an entry in `peers`, the listen address.
    #[serde(default)]
    pub advertise: Option<String>,
    /// The initial nodes, including this one. A node that joins later lists any reachable members.
    pub peers: Vec<PeerConfig>,
    /// Mutual TLS between nodes.
    pub certificates: CertificatePaths,
    /// Raft's timings and log retention.
    #[serde(default)]
    pub raft: RaftTimings,
    /// How long expiry by age is suspended after cluster time moves by more than a minute, or after a start that found
    /// no running node. Gives an operator time to correct wrong clocks.
    #[serde(default = "default_clock_settle", with = "humantime_serde")]
    pub clock_settle: Duration,
    /// The highest level that this node supports. The simulation lowers it to emulate the previous release.
    #[serde(skip, default = "newest_level")]
    pub newest_level: Level,
    /// Assumes that disks never lose synced writes, as real ones can. A replica that lacks acknowledged entries then
    /// indicates a bug and is not repaired, so that the simulation detects it.
    #[serde(skip)]
    pub trusts_disks: bool,
}

/// The `[node]` table of a node's configuration.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct NodeSettings {
    /// The rack or site of this node. The replicas of a partition are spread over zones.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zone: Option<Zone>,
    /// Threads for Raft, the links between nodes and forwarded telemetry; half of the cores and at least 2 when absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub consensus_threads: Option<NonZeroUsize>,
    /// Whether the node's threads run under Linux's `SCHED_BATCH`; false when absent. It can save some CPU time
    /// when many devices connect, but can delay other work, above all where other programs keep the cores busy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub batch_scheduling: Option<bool>,
    /// How long one write may hang before the node gives up its leaderships, readiness and floating IPs; 8 s when
    /// absent, and at least 1 s. It does so only while the disks of a quorum of other nodes work.
    #[serde(with = "humantime_serde", skip_serializing_if = "Option::is_none")]
    pub disk_stall_timeout: Option<Duration>,
    /// How much longer that write may hang before the node exits; 60 s when absent. If the write returns earlier, the
    /// node rejoins the cluster.
    #[serde(with = "humantime_serde", skip_serializing_if = "Option::is_none")]
    pub disk_exit_timeout: Option<Duration>,
    /// A disk with less than 15 % free receives new replicas only if it could hold those of the fullest node and keep
    /// this many bytes free; 10 GiB when absent. Use the same value on all nodes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub placement_reserve_bytes: Option<u64>,
    /// The free space on the data disk that events may not use; 0 turns the protection off. When absent, it grows with
    /// the node's data from 128 MiB to 1 GiB plus 1 % of that data, and is lower on a disk below 4 GiB.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk_reserve_bytes: Option<u64>,
    /// Jobs, imports and transfers are slowed only while devices' writes take longer than this, and more than twice as
    /// long as without that work; 25 ms when absent, and at most 10 s. Use the same value on all nodes.
    #[serde(with = "humantime_serde", skip_serializing_if = "Option::is_none")]
    pub background_yield_latency: Option<Duration>,
    /// Until the upgrade to 0.8 is finished, how long a primary site that has started waits for its standby's answer; 1 s when absent.
    /// Afterwards it has no effect: the site waits for the answer, or for `roost standby confirm`.
    #[serde(with = "humantime_serde", skip_serializing_if = "Option::is_none")]
    pub standby_check_timeout: Option<Duration>,
}

/// One entry of the static list of peers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PeerConfig {
    /// The peer's number.
    pub id: u64,
    /// Where it listens for peers, `host:port`.
    pub address: String,
}

/// The `[cluster.raft]` table.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct RaftTimings {
    /// How often a leader sends heartbeats to its followers.
    #[serde(with = "humantime_serde")]
    pub heartbeat: Duration,
    /// Minimum election timeout, counted from the expiry of the leader's lease.
    #[serde(with = "humantime_serde")]
    pub election_min: Duration,
    /// Maximum election timeout. Also the duration of the leader lease.
    #[serde(with = "humantime_serde")]
    pub election_max: Duration,
    /// How often the state is flushed so that the log up to it can be purged.
    #[serde(with = "humantime_serde")]
    pub flush_interval: Duration,
    /// Minimum number of new log entries between two snapshots of a group.
    pub snapshot_after: u64,
    /// Log entries kept after a flush for followers that lag a little.
    pub log_entries_kept: u64,
    /// If this node's logs exceed this size or the free disk space, each keeps at most 64 entries after a flush.
    pub log_bytes_kept: u64,
    /// While a replica is down or behind, the log that it lacks is retained for it, unless this node's
    /// logs exceed this size or the free disk space. The replica then needs a snapshot.
    pub log_bytes_for_absent: u64,
}

/// Where a node keeps its data.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StorageConfig {
    /// The data directory; created when absent. One node process at a time.
    pub dir: PathBuf,
    /// Block cache shared by both databases, in bytes.
    #[serde(default = "default_cache")]
    pub cache_bytes: usize,
}

// === impl ClusterSettings ===

impl ClusterSettings {
    /// The default for `clock_settle`.
    pub const CLOCK_SETTLE: Duration = Duration::from_secs(3600);

    /// Returns this node's id.
    pub fn me(&self) -> NodeId {
        NodeId(self.node_id)
    }

    /// The address that peers dial to reach this node.
    pub fn advertised(&self) -> String {
        self.advertise
            .clone()
            .unwrap_or_else(|| self.listen.to_string())
    }
}

pub(crate) fn default_name() -> String {
    "roost".into()
}

fn default_clock_settle() -> Duration {
    ClusterSettings::CLOCK_SETTLE
}

fn newest_level() -> Level {
    Level::NEWEST
}

fn default_cache() -> usize {
    256 << 20
}

// === impl RaftTimings ===

impl Default for RaftTimings {
    fn default() -> RaftTimings {
        RaftTimings {
            heartbeat: Duration::from_millis(250),
            election_min: Duration::from_millis(900),
            election_max: Duration::from_millis(1500),
            flush_interval: Duration::from_secs(10),
            snapshot_after: 500,
            log_entries_kept: 2000,
            log_bytes_kept: 256 << 20,
            log_bytes_for_absent: 4 << 30,
        }
    }
}
