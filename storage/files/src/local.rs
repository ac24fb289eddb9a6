//! Reads from this node's disk, and starts a repair if the data is damaged.

use std::ops::Range;
use std::sync::Arc;

use roost_model::PartitionId;
use roost_model::file::FileContent;

use crate::block::{BlockRef, UploadKey};
use crate::disk::{Chunks, Disk};
use crate::error::{ReadError, ReplicaError};
use crate::manifest::Manifest;
use crate::repair::{self, Ensured};
use crate::shared::Shared;

pub(crate) async fn manifest(
    shared: &Arc<Shared>,
    partition: PartitionId,
    content: FileContent,
) -> Result<Manifest, ReplicaError> {
    let read = shared
        .on_disk(move |disk| disk.manifest(partition, content))
        .await;
    if read.is_err() {
        shared.record_failed_read(UploadKey::new(partition, content.upload));
    }
    if matches!(read, Err(ReplicaError::Damaged)) {
        let key = UploadKey::new(partition, content.upload);
        let task_shared = shared.clone();
        shared.runtime.spawn(async move {
            log_repair(key, repair::ensure(&task_shared, partition, content).await);
        });
    }
    read
}

pub(crate) async fn chunks(
    shared: &Arc<Shared>,
    key: UploadKey,
    block: &BlockRef,
    indexes: Range<u64>,
) -> Result<Chunks, ReplicaError> {
    let requested = block.clone();
    let read = shared
        .on_disk(move |disk: &Disk| disk.read(key, &requested, indexes))
        .await;
    if read.is_err() {
        shared.record_failed_read(key);
    }
    if matches!(read, Err(ReplicaError::Damaged)) {
        let damaged = Arc::new(Manifest::new(vec![block.clone()]));
        let task_shared = shared.clone();
        shared.runtime.spawn(async move {
            log_repair(
                key,
                repair::fetch_missing(&task_shared, key, &damaged).await,
            );
        });
    }
    read
}

fn log_repair(key: UploadKey, repaired: Result<Ensured, ReadError>) {
    let partition = key.partition;
    let upload = key.upload;
    match repaired {
        Ok(_) => tracing::info!(%partition, %upload, "repaired a damaged copy of an uploaded file"),
        Err(error) => {
            tracing::warn!(%partition, %upload, %error, "cannot repair a damaged copy of an uploaded file yet")
        }
    }
}
