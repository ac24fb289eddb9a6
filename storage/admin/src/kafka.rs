//! The documents of `/messages/events/kafkaGroups`, and the Kafka endpoint in `/messages/events`.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Precedes a Kafka group's id in reports of consumer lag. The hub's own groups cannot have a colon in their names.
pub const LAG_PREFIX: &str = "kafka:";

/// Where Kafka clients read the event stream.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct KafkaListener {
    /// The port that the responding node advertises. Null if its listener is off.
    pub port: Option<u16>,
    pub topic: String,
}

/// A consumer group of Kafka clients.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct KafkaGroup {
    /// The clients' `group.id`.
    pub name: String,
    /// `Empty`, `PreparingRebalance`, `CompletingRebalance`, `Reconciling` or `Stable`.
    pub state: String,
    /// `classic` or `consumer`. Null without members.
    pub protocol: Option<String>,
    pub member_count: u32,
    /// When the group will be deleted. Null while it has members.
    pub expiry_time: Option<String>,
}

/// A Kafka group with its members, offsets and lag.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct KafkaGroupDetails {
    #[serde(flatten)]
    pub group: KafkaGroup,
    /// The generation of a `classic` group, or the epoch of a `consumer` group.
    pub epoch: i32,
    pub assignor: Option<String>,
    pub members: Vec<KafkaMember>,
    /// All partitions of the hub.
    pub partitions: Vec<KafkaPartition>,
}

/// A member of a Kafka group.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct KafkaMember {
    pub member_id: String,
    /// The `group.instance.id` of a static member.
    pub instance_id: Option<String>,
    pub client_id: String,
    pub host: String,
    pub partitions: Vec<u16>,
}

/// A Kafka group's position in one partition.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct KafkaPartition {
    pub partition: u16,
    /// The id of the member that reads the partition.
    pub owner: Option<String>,
    /// The offset of the next event to read. Null without a commit.
    pub offset: Option<u64>,
    pub committed_time: Option<String>,
    /// Null without a commit, or if no replica of the partition responds.
    pub unread_events: Option<u64>,
    /// The age of the oldest unread event, 0 if all are read; null if it is not known.
    pub age_seconds: Option<f64>,
}

/// A request to set a Kafka group's offsets in all partitions.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct KafkaGroupReset {
    /// `earliest`, `latest`, or a time in ISO 8601 with a zone, which selects the first event at or after it.
    pub to: Option<String>,
}
