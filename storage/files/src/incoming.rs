//! Writes a received block to disk on blocking threads, syncing it incrementally.

use std::sync::Arc;

use crate::block::{BlockId, BlockRef, UploadKey};
use crate::chunk::Chunk;
use crate::disk::{BlockWriter, Disk, Quota};
use crate::error::ReplicaError;
use crate::shared::Shared;

/// Larger syncs are subject to a concurrency limit.
const LARGE_SYNC_BYTES: u64 = 256 * 1024;

/// A block being received. Dropping it deletes the partial file.
pub(crate) struct Incoming {
    shared: Arc<Shared>,
    /// Absent while a blocking thread has it, and after a failure.
    writer: Option<BlockWriter>,
}

impl Incoming {
    pub(crate) fn new(
        shared: &Arc<Shared>,
        key: UploadKey,
        id: BlockId,
        quota: Option<Quota>,
    ) -> Incoming {
        Incoming {
            writer: Some(BlockWriter::new(&shared.disk, key, id, quota)),
            shared: shared.clone(),
        }
    }

    pub(crate) async fn append(&mut self, chunks: Vec<Chunk>) -> Result<(), ReplicaError> {
        let mut writer = self.take_writer()?;
        let append = move |disk: &Disk| writer.append(disk, &chunks).map(|()| writer);
        self.writer = Some(self.shared.on_disk(append).await?);
        if self
            .writer
            .as_ref()
            .is_some_and(|writer| writer.needs_sync(&self.shared.disk))
        {
            let sync = |mut writer: BlockWriter, disk: &Disk| {
                writer.sync(disk)?;
                Ok(writer)
            };
            self.writer = Some(self.with_sync_permit(sync).await?);
        }
        Ok(())
    }

    /// Syncs the block and renames it into the upload's folder.
    pub(crate) async fn finish(mut self, block: BlockRef, stamp: u64) -> Result<(), ReplicaError> {
        self.with_sync_permit(move |writer, disk| writer.finish(disk, &block, stamp))
            .await
    }

    /// Runs an operation that syncs the block.
    async fn with_sync_permit<T: Send + 'static>(
        &mut self,
        operation: impl FnOnce(BlockWriter, &Disk) -> Result<T, ReplicaError> + Send + 'static,
    ) -> Result<T, ReplicaError> {
        let shared = self.shared.clone();
        let unsynced = self.writer.as_ref().map_or(0, BlockWriter::unsynced_bytes);
        let _permit = if unsynced > LARGE_SYNC_BYTES {
            shared.large_syncs.acquire().await.ok()
        } else {
            None
        };
        let writer = self.take_writer()?;
        shared.on_disk(move |disk| operation(writer, disk)).await
    }

    fn take_writer(&mut self) -> Result<BlockWriter, ReplicaError> {
        self.writer
            .take()
            .ok_or_else(|| ReplicaError::failed("an earlier write of the block failed"))
    }
}

impl Drop for Incoming {
    fn drop(&mut self) {
        // Deleting a large file takes too long for the runtime's own threads.
        if let Some(writer) = self.writer.take() {
            let shared = self.shared.clone();
            self.shared.runtime.spawn(async move {
                let delete = move |_: &Disk| {
                    drop(writer);
                    Ok::<(), ReplicaError>(())
                };
                shared.on_disk(delete).await
            });
        }
    }
}
