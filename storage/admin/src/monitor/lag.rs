//! The document of `GET /messages/events/lag`.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// How far each consumer group is behind the end of the event stream.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ConsumerLag {
    pub time: String,
    pub consumer_groups: Vec<ConsumerGroupLag>,
    /// Nodes that did not answer. The positions of the readers that they serve are missing.
    pub unavailable_nodes: Vec<u64>,
}

/// How far each consumer group and each Kafka group is behind the end of the event stream.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = ConsumerLag)]
pub struct LagReport {
    pub time: String,
    /// The hub's consumer groups, and then its Kafka groups as `kafka:NAME`.
    pub consumer_groups: Vec<ConsumerGroupLag>,
    /// Nodes that did not answer. The positions of the readers that they serve are missing.
    pub unavailable_nodes: Vec<u64>,
    /// Partitions whose leader did not answer. The Kafka groups that they coordinate are missing, or have their last
    /// known offsets.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unavailable_coordinators: Vec<u16>,
}

/// The lag of one consumer group.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ConsumerGroupLag {
    pub name: String,
    /// Unread events of all partitions; null if the group's position is unknown.
    pub events: Option<u64>,
    /// The age of the oldest unread event, 0 if all are read; null if it is not known.
    pub age_seconds: Option<f64>,
    /// The partitions in which the group's position is known. The overview leaves them out.
    pub partitions: Vec<PartitionLag>,
}

/// The lag of a consumer group in one partition.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PartitionLag {
    pub partition: u16,
    pub basis: LagBasis,
    /// The first event that the group has not read and that is still kept.
    pub next_sequence_number: u64,
    /// Unread events.
    pub events: u64,
    /// The age of the oldest unread event, 0 if all are read; null if that event cannot be read now.
    pub age_seconds: Option<f64>,
    /// Events that expired after the group's checkpoint before it had read them.
    pub expired_events: u64,
    /// Attached readers.
    pub readers: u32,
    /// When the checkpoint was stored, or the reader detached.
    pub updated_time: Option<String>,
}

/// The source of a consumer group's position, in the order of precedence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum LagBasis {
    /// The group's checkpoint in the hub, or a Kafka group's committed offset.
    Checkpoint,
    /// The last event sent to the slowest attached reader.
    Reader,
    /// The last event sent to the most recently detached reader, within the last day.
    Departed,
}

impl LagBasis {
    /// Returns the name in JSON and in metrics.
    pub const fn name(self) -> &'static str {
        match self {
            LagBasis::Checkpoint => "checkpoint",
            LagBasis::Reader => "reader",
            LagBasis::Departed => "departed",
        }
    }
}
