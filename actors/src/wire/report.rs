//! The request for one node's statistics of a hub.

use bincode::{Decode, Encode};
use roost_model::{Identity, NodeId, PartitionId, SequenceNumber, Timestamp};

/// Limits on the topic filters listed per session: their number and their total size.
const MAX_LISTED_FILTERS: usize = 1000;
const MAX_LISTED_BYTES: usize = 32 << 10;

/// Reads a node's statistics. No leader is involved, so it works without a quorum.
#[derive(Debug, Clone, Encode, Decode)]
pub struct ReadNodeReport;

/// One node's statistics for a hub.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct NodeReport {
    /// The node's software version.
    pub version: String,
    /// The number of the hub's sessions that are connected to the node.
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
pub struct ReplicaReport {
    pub partition: PartitionId,
    /// Whether the replica has the leader role, which may be stale.
    pub leads: bool,
    pub term: u64,
    pub voters: Vec<NodeId>,
    /// The number of log entries that each replica lacks, or `None` for a replica that has not responded yet. Only the
    /// leader reports this.
    pub entries_behind: Vec<(NodeId, Option<u64>)>,
    pub devices: u64,
    pub connected_devices: u64,
    /// The oldest event that is kept.
    pub begin_sequence: SequenceNumber,
    /// The sequence number of the next event.
    pub next_sequence: SequenceNumber,
    /// Each consumer group's checkpoint, and when it was stored.
    pub checkpoints: Vec<(String, SequenceNumber, Timestamp)>,
}

/// How far a reader of the event stream has been served.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ReaderPosition {
    pub group: String,
    pub partition: PartitionId,
    /// The first event that it has not been sent.
    pub next: SequenceNumber,
    /// When it left; none while it is attached.
    pub left_at: Option<Timestamp>,
}

/// Reads the samples that a node has kept.
#[derive(Debug, Clone, Encode, Decode)]
pub struct ReadHubSamples;

/// The statistics of a whole hub at one time. Unknown numbers are `None`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct HubSample {
    /// Milliseconds since the Unix epoch.
    pub time_ms: u64,
    pub connected_devices: Option<u64>,
    /// The number of events ever stored.
    pub events: Option<u64>,
    /// The highest 99th percentile of fsync latency among the nodes, in microseconds.
    pub sync_micros: Option<u32>,
    /// The number of unread events, summed over all consumer groups.
    pub unread_events: Option<u64>,
}

/// Reads the subscriptions of each identity that has a plain MQTT connection at a node.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ReadSubscriptions(pub(crate) Vec<Identity>);

/// The subscriptions of a plain MQTT session.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct SubscriptionList {
    pub total: u64,
    /// The first filters, each with its QoS: at most 1,000, and 32 KiB.
    pub filters: Vec<(String, u8)>,
}

impl<'a> FromIterator<(&'a str, u8)> for SubscriptionList {
    fn from_iter<I: IntoIterator<Item = (&'a str, u8)>>(subscriptions: I) -> Self {
        let mut list = Self::default();
        let mut bytes = 0;
        for (filter, qos) in subscriptions {
            list.total += 1;
            bytes += filter.len();
            if list.filters.len() < MAX_LISTED_FILTERS && bytes <= MAX_LISTED_BYTES {
                list.filters.push((filter.to_owned(), qos));
            }
        }
        list
    }
}
