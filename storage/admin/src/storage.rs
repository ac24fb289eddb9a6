//! The part of the cluster's status that describes disk space, and damage to the disks.

use bincode::{Decode, Encode};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The use of the disks.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct StorageStatus {
    pub disks: Vec<DiskStatus>,
    pub events: Vec<EventStorage>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub copies: Vec<CopyStatus>,
}

/// A replica that is receiving a snapshot. Sizes are uncompressed.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CopyStatus {
    pub node: u64,
    pub hub: String,
    pub partition: u16,
    /// What has arrived, and the events that the replica had before.
    pub bytes: u64,
    /// An estimate; `None` until the cluster's upgrade to 0.6 is finished.
    pub total_bytes: Option<u64>,
    pub seconds_left: Option<u64>,
}

/// Consecutive events that the only replica of their partition cannot read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema, Encode, Decode)]
#[serde(rename_all = "camelCase")]
pub struct DamagedEvents {
    pub hub: String,
    pub partition: u16,
    pub first_sequence_number: u64,
    pub last_sequence_number: u64,
    /// The earliest time at which they can have been enqueued, if it is known.
    pub not_before: Option<String>,
    /// The latest time at which they can have been enqueued.
    pub not_after: Option<String>,
}

/// The data disk of one node.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DiskStatus {
    pub node: u64,
    /// The free space that events may not use.
    pub reserve_bytes: u64,
    /// When events will reach the reserve at their recent rate; `None` if retention stops their growth before that.
    pub full_in_seconds: Option<u64>,
}

/// The stored events of one hub. Sizes are those of one replica of each partition.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct EventStorage {
    pub hub: String,
    /// How far back the hub has all its events.
    pub history_seconds: u64,
    pub disk_bytes: u64,
    /// The disk space that a day's events take at the recent rate.
    pub disk_bytes_per_day: u64,
    /// Says that `retention.partition_size` deletes events before `retention.age`, and which size would not.
    pub retention_warning: Option<String>,
}
