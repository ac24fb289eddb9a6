//! Frees the disk space of trimmed events, with one flush for all partitions.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use roost_engine::{EngineError, StateStore};
use roost_partition::TrimmedRange;
use tokio::time::sleep;

use crate::blocking;
use crate::disk::DiskPressure;
use crate::replica::partition::PartitionHandle;
use crate::shared::Shared;

const CHECK_INTERVAL: Duration = Duration::from_secs(3);

pub(crate) async fn run(shared: Arc<Shared>) {
    loop {
        sleep(CHECK_INTERVAL).await;
        if let Err(error) = reclaim(&shared).await {
            tracing::warn!(%error, "cannot free the disk space of trimmed events");
        }
    }
}

async fn reclaim(shared: &Shared) -> io::Result<()> {
    // A replica that was erased and created again meanwhile would have new rows in these ranges.
    let hosting = shared.hosting.lock().await;
    let (state, partitions) = (shared.storage.state.clone(), shared.partitions());
    let dropped = blocking::run(move || drop_files(&state, &partitions)).await?;
    drop(hosting);
    for range in dropped.map_err(io::Error::other)? {
        let is_disk_low = shared.disks.own().pressure >= DiskPressure::Low;
        let compacted = blocking::run(move || range.compact(is_disk_low)).await?;
        compacted.map_err(io::Error::other)?;
    }
    Ok(())
}

/// Returns the ranges whose files it has dropped.
fn drop_files(
    state: &StateStore,
    partitions: &[PartitionHandle],
) -> Result<Vec<TrimmedRange>, EngineError> {
    let mut due = Vec::new();
    for partition in partitions {
        due.extend(partition.reader().trimmed_range()?);
    }
    if !due.is_empty() {
        state.flush()?;
    }
    let mut dropped = Vec::new();
    for range in due {
        if range.drop_files()? {
            dropped.push(range);
        }
    }
    Ok(dropped)
}
