//! Maintains the files of events: frees the space of trimmed ones with one flush for all partitions, and starts their
//! compaction, compression and repair.

mod repair;
pub(crate) mod skip;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use roost_engine::{GroupId, StateStore};
use roost_model::Level;
use roost_partition::{PartitionError, TrimmedRange};
use tokio::time::sleep;

use crate::blocking;
use crate::disk::DiskPressure;
use crate::ids::partition_of_group;
use crate::replica::partition::PartitionHandle;
use crate::shared::Shared;

const CHECK_INTERVAL: Duration = Duration::from_secs(3);
const COMPACTION_INTERVAL: Duration = Duration::from_millis(250);

pub(crate) async fn run(shared: Arc<Shared>) {
    loop {
        sleep(CHECK_INTERVAL).await;
        let _files = shared.event_files.lock().await;
        repair::repair_all(&shared).await;
        if let Err(error) = reclaim(&shared).await {
            tracing::warn!(%error, "cannot free the disk space of trimmed events");
        }
    }
}

/// Compacts the events of all hubs. It is a task of its own, so that it continues while a repair waits for a peer.
pub(crate) async fn compact(shared: Arc<Shared>) {
    loop {
        let state = shared.storage.state.clone();
        match blocking::run(move || state.compact_next()).await {
            Ok(Ok(true)) => {}
            Ok(Err(error)) => {
                tracing::warn!(%error, "cannot compact the files of events");
                sleep(CHECK_INTERVAL).await;
            }
            _ => sleep(COMPACTION_INTERVAL).await,
        }
    }
}

/// Switches to zstd once no node can be rolled back to a release without it.
pub(crate) async fn enable_zstd(shared: Arc<Shared>) {
    let mut meta = shared.meta_state.clone();
    while meta
        .wait_for(|meta| meta.level >= Level::FLOOR)
        .await
        .is_ok()
    {
        let state = shared.storage.state.clone();
        match blocking::run(move || roost_partition::enable_zstd(&state)).await {
            Ok(Err(error)) => tracing::warn!(%error, "cannot enable zstd for events"),
            _ => return,
        }
        sleep(CHECK_INTERVAL).await;
    }
}

async fn reclaim(shared: &Shared) -> io::Result<()> {
    // A replica that was erased and created again meanwhile would have new rows in these ranges.
    let hosting = shared.hosting.write().await;
    let (state, partitions) = (shared.storage.state.clone(), shared.partitions());
    let meta = shared.meta_state();
    let mut departed = shared.storage.log.groups();
    departed.retain(|group| {
        shared.group(*group).is_none()
            && partition_of_group(*group).is_some_and(|(hub, id)| {
                !meta.is_deleted(hub) && !meta.members(hub, id).contains(&shared.me)
            })
    });
    let dropped = blocking::run(move || drop_files(&state, &partitions, &departed)).await?;
    drop(hosting);
    for range in dropped.map_err(io::Error::other)? {
        // Compacting a damaged block would stop the node.
        if !shared.storage.state.damaged_files().is_empty() {
            break;
        }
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
    departed: &[GroupId],
) -> Result<Vec<TrimmedRange>, PartitionError> {
    let mut due = Vec::new();
    for group in departed {
        due.extend(TrimmedRange::of_erased(state, *group)?);
    }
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
