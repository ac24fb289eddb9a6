//! Lets an upload outlast its URL, and continue with the blocks of earlier uploads of the same name.

use std::time::Duration;

use roost_actors::HubError;
use roost_actors::wire::files::{HasDroppedBlocks, ListStagedUploads};
use roost_files::{BlockList, BlockSources};
use roost_model::document::RestoreGrace;
use roost_model::file::{BlockRecord, StoredFile};
use roost_partition::{FileOperation, FileOutcome};
use tokio::time::sleep;

use super::OpenUpload;
use crate::files::status::add_cached_overhead;
use crate::files::{FileError, FilesExt as _, change_files, may_succeed_later, retry};

/// Uncommitted blocks outlive their upload by this multiple of `files.upload_ttl`.
const RETENTION_FACTOR: u32 = 24;
/// How long Blob storage keeps uncommitted blocks.
const MAX_RETENTION: Duration = Duration::from_secs(7 * 24 * 3600);
/// An upload is extended at most this long before it expires. That leaves time for an election, and for the device to
/// report the result.
const MAX_EXTENSION_MARGIN: Duration = Duration::from_secs(300);
const MIN_EXTENSION: Duration = Duration::from_secs(30);
const EXTENSION_RETRY_INTERVAL: Duration = Duration::from_millis(500);

impl OpenUpload {
    /// Awaits `request`, and keeps the upload from expiring meanwhile. The expiry of the upload's URL does not change.
    pub async fn keep_open<T>(&self, request: impl Future<Output = T>) -> T {
        let mut request = Box::pin(request);
        tokio::select! {
            biased;
            result = &mut request => return result,
            () = Box::pin(self.extend_until_refused()) => {}
        }
        request.await
    }

    /// Lists the blocks that [`OpenUpload::put_list`] may name.
    ///
    /// # Errors
    /// Fails if the partition has no leader, or no majority of its replicas responds.
    pub async fn block_list(&self) -> Result<BlockList, FileError> {
        let store = self.hub.context.files.store()?;
        let sources = self.block_sources().await?;
        Ok(store
            .block_list(self.partition, self.upload.id, &sources)
            .await?)
    }

    /// Records a block in the log. This must succeed before the block is acknowledged.
    pub(super) async fn stage(&self, block: BlockRecord, size: u64) -> Result<(), FileError> {
        let stage = FileOperation::Stage {
            upload: self.upload.id,
            block,
            size,
            retention: self.retention(),
        };
        if let Err(error) = change_files(&self.hub, self.partition, stage).await {
            self.charge(size).await;
            return Err(error);
        }
        add_cached_overhead(&self.hub, self.partition, size).await;
        Ok(())
    }

    pub(super) async fn block_sources(&self) -> Result<BlockSources, FileError> {
        let mut sources = BlockSources::default();
        let local = self.file().filter(|file| file.object.is_none());
        sources.committed = local.map(|file| file.content).or(self.upload.content);
        let list = || {
            self.hub
                .ask(self.partition, ListStagedUploads(self.upload.id))
        };
        sources.staged = retry(list, |error| may_succeed_later(&self.hub, error)).await?;
        self.exclude_blocks_before_restore(&mut sources);
        // Asked after the records, so that records that are dropped in between are not missed.
        if let Some(file) = local.filter(|file| file.content.upload != self.upload.id) {
            sources.is_staged_complete = self.are_staged_blocks_recorded(file).await?;
        }
        Ok(sources)
    }

    /// Excludes the blocks that a write may have replaced, if a restore or a forced failover has lost that write.
    fn exclude_blocks_before_restore(&self, sources: &mut BlockSources) {
        let context = &self.hub.context;
        // After a restore, an upload continues with the blocks that it has committed itself. A backup
        // has no uncommitted ones.
        let is_own = sources
            .committed
            .is_some_and(|content| content.upload == self.upload.id);
        let has_failed_over = context.hub.site().epoch > 0;
        if is_own && !has_failed_over {
            return;
        }
        let restored_at = context.stored::<RestoreGrace>().began_at();
        // A restore on a machine whose clock was ahead must not invalidate every new block.
        if has_failed_over && restored_at <= context.cluster.clock().now() {
            sources.restore_stamp = BlockRecord::stamp_at(restored_at);
        }
        sources.is_committed_before_restore = self
            .file()
            .is_some_and(|file| file.modified_at <= restored_at);
    }

    /// Returns whether no record of a block has been dropped since the commit of `file`.
    async fn are_staged_blocks_recorded(&self, file: &StoredFile) -> Result<bool, HubError> {
        let request = HasDroppedBlocks(file.name.clone());
        let read = || self.hub.ask(self.partition, request.clone());
        Ok(!retry(read, |error| may_succeed_later(&self.hub, error)).await?)
    }

    async fn extend_until_refused(&self) {
        let mut ttl = self.hub.file_settings().upload_ttl;
        let mut expires_at = self.upload.expires_at;
        loop {
            let remaining = expires_at.since(self.hub.now());
            sleep(remaining.saturating_sub((ttl / 2).min(MAX_EXTENSION_MARGIN))).await;
            ttl = ttl.max(MIN_EXTENSION);
            let extend = FileOperation::Extend {
                upload: self.upload.id,
                ttl,
                retention: self.retention(),
            };
            match change_files(&self.hub, self.partition, extend).await {
                Ok(FileOutcome::Started(upload)) => expires_at = upload.expires_at,
                Err(FileError::Hub(error)) => {
                    tracing::debug!(upload = %self.upload.id, %error, "cannot extend an upload yet")
                }
                _ => return,
            }
            sleep(EXTENSION_RETRY_INTERVAL).await;
        }
    }

    fn retention(&self) -> Duration {
        let ttl = self.hub.file_settings().upload_ttl;
        ttl.saturating_mul(RETENTION_FACTOR).min(MAX_RETENTION)
    }
}
