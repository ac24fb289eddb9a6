//! Estimates the size of the next base, because a store limits the number of parts in an upload.

use roost_cluster::HubRecord;
use roost_model::Level;
use roost_model::document::{DocumentKey, FileStoreSettings};

use super::writer::TimelineWriter;

/// Caps the estimate that is derived from a hub's storage limits. The limits may be far above the hub's contents, and
/// larger parts take more memory.
const MAX_LIMIT_BYTES: u64 = 500 << 30;

impl TimelineWriter {
    /// Returns a writer whose uploads suit a base of `hub`: one that fills its limits, or is twice as large as the
    /// previous one.
    ///
    /// # Errors
    /// The archive is unreadable.
    pub async fn sized_for(&self, hub: &HubRecord) -> anyhow::Result<Self> {
        let previous = self.scan().await?.bases.into_values().next_back();
        let bytes = limit_bytes(hub)
            .min(MAX_LIMIT_BYTES)
            .max(previous.unwrap_or(0).saturating_mul(2));
        Ok(Self {
            archive: self.archive.expecting(bytes),
            ..self.clone()
        })
    }
}

/// Returns how many bytes of events and files the hub's settings allow.
fn limit_bytes(hub: &HubRecord) -> u64 {
    let files: FileStoreSettings = hub
        .documents
        .get(&DocumentKey::of::<FileStoreSettings>(""))
        .and_then(|stored| stored.read().ok())
        .unwrap_or_default();
    let partition = hub
        .definition
        .settings
        .configuration
        .retention
        .size_limit(Level::NEWEST);
    partition
        .saturating_mul(hub.definition.partitions.into())
        .saturating_add(files.max_total_size.bytes())
}
