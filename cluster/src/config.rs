//! The configuration of the cluster layer.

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
    /// Where peers connect to.
    pub listen: SocketAddr,
    /// The address that peers dial, `host:port`; the listen address when absent.
    #[serde(default)]
    pub advertise: Option<String>,
    /// The nodes of the first start, this one included. A node that joins later lists any nodes
    /// that it can reach the cluster through.
    pub peers: Vec<PeerConfig>,
    /// Mutual TLS between nodes.
    pub certificates: CertificatePaths,
    /// Raft's timings and log retention.
    #[serde(default)]
    pub raft: RaftTimings,
    /// For how long no event is dropped for its age after the cluster's time has moved by more than a minute, and
    /// after a start that found no running node. An operator may set wrong clocks right meanwhile.
    #[serde(default = "default_clock_settle", with = "humantime_serde")]
    pub clock_settle: Duration,
    /// A node that knows no higher level behaves as one of the release that knew no higher one: the simulation
    /// upgrades clusters.
    #[serde(skip, default = "newest_level")]
    pub newest_level: Level,
    /// Whether disks never lose what they said to hold. Then a replica that lacks what it has acknowledged is the
    /// fault of this code, and is not helped: the simulation wants to see it. Real disks do such things.
    #[serde(skip)]
    pub trusts_disks: bool,
}

/// The `[node]` table of a node's configuration.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct NodeSettings {
    /// The rack or site of this node. The replicas of a partition are spread over zones.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zone: Option<Zone>,
    /// Threads for Raft and the links between nodes; half of the cores and at least 2 when absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub consensus_threads: Option<NonZeroUsize>,
    /// Whether the node's threads run under Linux's `SCHED_BATCH`; false when absent. It raises throughput on busy cores.
    /// Leave it off where other programs keep all cores busy, since the node then waits for their time slices.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub batch_scheduling: Option<bool>,
    /// A disk with less than 15 % free receives new replicas only if it could hold those of the fullest node and keep
    /// this many bytes free; 10 GiB when absent. Use the same value on all nodes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub placement_reserve_bytes: Option<u64>,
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
    /// A follower that still hears nothing for this long once the leader's lease has expired starts an
    /// election, at the earliest.
    #[serde(with = "humantime_serde")]
    pub election_min: Duration,
    /// … and at the latest. Also the leader lease.
    #[serde(with = "humantime_serde")]
    pub election_max: Duration,
    /// How often the state is flushed so that the log up to it can be purged.
    #[serde(with = "humantime_serde")]
    pub flush_interval: Duration,
    /// Entries by which a group's log must have grown since its last snapshot for a flush to take
    /// another one.
    pub snapshot_after: u64,
    /// Log entries kept after a flush for followers that lag a little.
    pub log_entries_kept: u64,
    /// When the logs of this node have more bytes than this, or than the disk has left, no more than 64 entries of
    /// each are kept for that.
    pub log_bytes_kept: u64,
    /// While a replica is away, and for two minutes more, the whole log is kept for it unless the logs of this
    /// node have more bytes than this, or than the disk has left. Then it needs a snapshot of the partition.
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
    /// How long events are kept whatever their age, unless configured otherwise.
    pub const CLOCK_SETTLE: Duration = Duration::from_secs(3600);

    /// This node.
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
