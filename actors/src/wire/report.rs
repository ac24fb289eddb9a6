//! The request for one node's statistics of a hub.

use bincode::{Decode, Encode};
use roost_model::{NodeId, PartitionId, SequenceNumber, Timestamp};

/// Reads a node's statistics. Needs no leader or read barrier, so it works without a quorum.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ReadNodeReport;

/// One node's statistics for a hub.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct NodeReport {
    /// The node's software version.
    pub version: String,
    /// The hub's sessions whose sockets it holds.
    pub sessions: u64,
    /// The median and the 99th percentile of its recent fsyncs, in microseconds.
    pub sync_micros: Option<(u32, u32)>,
    /// Its replicas of the hub's partitions.
    pub replicas: Vec<ReplicaReport>,
    /// The readers of the event stream that it serves, and the last one of each group that has left.
    pub readers: Vec<ReaderPosition>,
    /// For each rate limit: its setting, its value, whether it is enforced, and this node's demand in the last second.
    pub throttles: Vec<(String, u64, bool, u64)>,
}

/// One replica's view of its partition.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct ReplicaReport {
    pub partition: PartitionId,
    /// Whether the replica believes that it is the leader.
    pub leads: bool,
    pub term: u64,
    pub voters: Vec<NodeId>,
    /// At the leader: the log entries that each replica lacks; none for one that has not answered yet.
    pub entries_behind: Vec<(NodeId, Option<u64>)>,
    pub devices: u64,
    pub connected_devices: u64,
    /// The oldest event that is kept.
    pub begin_sequence: SequenceNumber,
    /// The sequence number of the next event.
    pub next_sequence: SequenceNumber,
    /// Each consumer group's last event that counts as read, and when that was stored.
    pub checkpoints: Vec<(String, SequenceNumber, Timestamp)>,
}

/// How far a reader of the event stream has been served.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct ReaderPosition {
    pub group: String,
    pub partition: PartitionId,
    /// The first event that it has not been sent.
    pub next: SequenceNumber,
    /// When it left; none while it is attached.
    pub left_at: Option<Timestamp>,
}
