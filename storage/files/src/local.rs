//! Reads from this node's disk, and starts the repair of what turns out to be damaged.

use std::ops::Range;
use std::sync::Arc;

use roost_model::PartitionId;
use roost_model::file::FileContent;

use crate::block::{BlockRef, UploadKey};
use crate::disk::{Chunks, Disk};
use crate::error::{ReadError, Refusal};
use crate::manifest::Manifest;
use crate::repair::{self, Ensured};
use crate::shared::Shared;

pub(crate) async fn manifest(
    shared: &Arc<Shared>,
    partition: PartitionId,
    content: FileContent,
) -> Result<Manifest, Refusal> {
    let read = shared
        .on_disk(move |disk| disk.manifest(partition, content))
        .await;
    if read.is_err() {
        shared.record_failed_read(UploadKey::new(partition, content.upload));
    }
    if matches!(read, Err(Refusal::Damaged)) {
        let key = UploadKey::new(partition, content.upload);
        let own = shared.clone();
        shared.runtime.spawn(async move {
            report(key, repair::ensure(&own, partition, content).await);
        });
    }
    read
}

pub(crate) async fn chunks(
    shared: &Arc<Shared>,
    key: UploadKey,
    block: &BlockRef,
    indexes: Range<u64>,
) -> Result<Chunks, Refusal> {
    let wanted = block.clone();
    let read = shared
        .on_disk(move |disk: &Disk| disk.read(key, &wanted, indexes))
        .await;
    if read.is_err() {
        shared.record_failed_read(key);
    }
    if matches!(read, Err(Refusal::Damaged)) {
        let damaged = Arc::new(Manifest::new(vec![block.clone()]));
        let own = shared.clone();
        shared.runtime.spawn(async move {
            report(key, repair::fetch_missing(&own, key, &damaged).await);
        });
    }
    read
}

fn report(key: UploadKey, repaired: Result<Ensured, ReadError>) {
    let partition = key.partition;
    let upload = key.upload;
    match repaired {
        Ok(_) => tracing::info!(%partition, %upload, "repaired a damaged copy of an uploaded file"),
        Err(error) => {
            tracing::warn!(%partition, %upload, %error, "cannot repair a damaged copy of an uploaded file yet")
        }
    }
}
