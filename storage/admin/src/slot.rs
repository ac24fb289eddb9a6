//! The documents of `/admin/backup/slots`.

use roost_model::Timestamp;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The request header with which a continuous backup asks to be served only by the hub's primary site. Its value is the
/// epoch in which the site must be the primary, or [`ANY_EPOCH`].
pub const PRIMARY_EPOCH_HEADER: &str = "roost-primary-epoch";
/// The header with which a request accepts, and its response confirms, that each chunk of a backup is a zstd frame.
pub const ZSTD_CHUNKS_HEADER: (&str, &str) = ("roost-chunk-encoding", "zstd");
pub const ANY_EPOCH: &str = "*";

/// The position of a subscriber in a hub's logs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Slot {
    pub name: String,
    /// Identifies the hub's history, in 32 hexadecimal digits. A restore or rescue begins another.
    pub timeline: String,
    pub holder: String,
    /// The last entry of each partition that the subscriber has made durable.
    pub positions: Vec<u64>,
    /// The newest restorable time; null until there is one.
    pub replicated_time: Option<String>,
    /// The age of `replicatedTime`, or of the slot if that is null.
    pub lag_seconds: u64,
    /// Whether its holder has renewed it in the last 30 seconds.
    pub in_use: bool,
    /// Why the log is no longer retained for it; null while it is.
    pub lost: Option<String>,
}

/// Acquires a slot, or with `timeline` advances it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct SlotRequest {
    /// Identifies the subscriber, in 1 to 128 bytes.
    pub holder: String,
    pub timeline: Option<String>,
    /// The last durable entry of each partition. If empty, the positions are unchanged.
    pub positions: Vec<u64>,
    /// The newest restorable time.
    pub replicated_time: Option<String>,
}

impl SlotRequest {
    /// Returns a request that creates a slot or takes it over.
    pub fn create(holder: &str) -> Self {
        Self {
            holder: holder.to_owned(),
            ..Self::default()
        }
    }

    /// Returns a request that renews and advances a slot.
    pub fn advance(
        holder: &str,
        timeline: &str,
        positions: Vec<u64>,
        replicated_time: Option<Timestamp>,
    ) -> Self {
        Self {
            holder: holder.to_owned(),
            timeline: Some(timeline.to_owned()),
            positions,
            replicated_time: replicated_time.map(Timestamp::to_iso),
        }
    }
}
