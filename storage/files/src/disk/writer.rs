//! Writes one block incrementally, without keeping its file open between calls.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::{Disk, Temporary, block_file, names, shard_of};
use crate::block::{BlockId, BlockRef, UploadKey};
use crate::chunk::{CHUNK_BYTES, Chunk};
use crate::error::ReplicaError;
use crate::metrics;

/// Every write is synced while the unsynced bytes of all blocks reach this multiple of `sync_bytes`.
const MAX_UNSYNCED_FACTOR: u64 = 8;

/// A block that is being written. Dropping it deletes the temporary file.
pub(crate) struct BlockWriter {
    key: UploadKey,
    id: BlockId,
    /// The upload's size limit, and this block's contribution to the total size of the upload's unfinished blocks.
    quota: Option<(u64, CounterGuard)>,
    file: Option<Temporary>,
    size: u64,
    unsynced: CounterGuard,
}

/// The size limit for a client's write. Repairs and imports have none.
pub(crate) struct Quota {
    pub(crate) max_bytes: u64,
    /// The total size of the upload's unfinished blocks.
    pub(crate) in_flight: Arc<AtomicU64>,
}

/// A contribution to a shared counter, subtracted on drop.
struct CounterGuard {
    sum: Arc<AtomicU64>,
    amount: u64,
}

// === impl BlockWriter ===

impl BlockWriter {
    pub(crate) fn new(
        disk: &Disk,
        key: UploadKey,
        id: BlockId,
        quota: Option<Quota>,
    ) -> BlockWriter {
        BlockWriter {
            key,
            id,
            quota: quota.map(|quota| (quota.max_bytes, CounterGuard::new(quota.in_flight))),
            file: None,
            size: 0,
            unsynced: CounterGuard::new(disk.unsynced.clone()),
        }
    }

    pub(crate) fn unsynced_bytes(&self) -> u64 {
        self.unsynced.amount
    }

    pub(crate) fn needs_sync(&self, disk: &Disk) -> bool {
        let is_chunk_aligned = self.size.is_multiple_of(CHUNK_BYTES as u64);
        let is_backlog =
            self.unsynced.total() >= disk.sync_bytes.saturating_mul(MAX_UNSYNCED_FACTOR);
        // Only the last chunk can be short, and `finish` syncs the block right after it.
        is_chunk_aligned && (self.unsynced.amount >= disk.sync_bytes || is_backlog)
    }

    pub(crate) fn append(&mut self, disk: &Disk, chunks: &[Chunk]) -> Result<(), ReplicaError> {
        let bytes: u64 = chunks.iter().map(|chunk| chunk.data().len() as u64).sum();
        disk.check_free_space(bytes)?;
        if let Some((max_bytes, in_flight)) = &mut self.quota {
            in_flight.add(bytes);
            let shard = disk.shard(shard_of(self.key));
            let mut shard = shard.lock();
            let ledger = shard
                .ledgers
                .load(self.key.upload, &disk.upload_folder(self.key))?;
            ledger.check_block(&self.id, self.size + bytes, in_flight.total(), *max_bytes)?;
        }
        let file = self.open(disk)?;
        for chunk in chunks {
            if !self.size.is_multiple_of(CHUNK_BYTES as u64) {
                return Err(ReplicaError::failed(
                    "a chunk follows the last chunk of its block",
                ));
            }
            file.write_all_at(chunk.stored(), block_file::file_length(self.size))?;
            self.size += chunk.data().len() as u64;
        }
        self.unsynced.add(bytes);
        metrics::written(bytes);
        Ok(())
    }

    pub(crate) fn sync(&mut self, disk: &Disk) -> io::Result<()> {
        disk.sync_file(&self.open(disk)?)?;
        self.unsynced.clear();
        Ok(())
    }

    /// Syncs the block and renames it into the upload's folder.
    pub(crate) fn finish(
        mut self,
        disk: &Disk,
        block: &BlockRef,
        stamp: u64,
    ) -> Result<(), ReplicaError> {
        if (&block.id, block.size) != (&self.id, self.size) {
            return Err(ReplicaError::failed(
                "a block differs from its stated id or size",
            ));
        }
        if self.file.is_none() {
            disk.check_free_space(0)?;
        }
        let file = self.open(disk)?;
        file.write_all_at(&block_file::header(block, stamp), 0)?;
        disk.sync_file(&file)?;
        self.unsynced.clear();
        drop(file);
        self.publish(disk, block, stamp)?;
        Ok(disk.sync_folders(self.key)?)
    }

    fn publish(&mut self, disk: &Disk, block: &BlockRef, stamp: u64) -> Result<(), ReplicaError> {
        let folder = disk.upload_folder(self.key);
        let name = names::block(block);
        let shard = disk.shard(shard_of(self.key));
        let mut shard = shard.lock();
        let ledger = shard.ledgers.load(self.key.upload, &folder)?;
        if let Some((max_bytes, _in_flight)) = self.quota.take() {
            ledger.check_block(&self.id, self.size, self.size, max_bytes)?;
        }
        // The same bytes may have been sent again meanwhile. The block's timestamp must not decrease.
        let existing = block_file::read(&folder.join(&name), block, 0..0);
        let is_superseded = existing.is_ok_and(|existing| existing.stamp > stamp);
        if !is_superseded && let Some(file) = self.file.take() {
            let is_new = shard.publish(file, &folder, &name)?;
            if let Some(ledger) = shard.ledgers.cached(self.key.upload) {
                ledger.add_block(block, is_new);
            }
        }
        Ok(shard.delete(&folder.join(names::damaged(block)))?)
    }

    fn open(&mut self, disk: &Disk) -> io::Result<File> {
        if let Some(temporary) = &self.file {
            return File::options().write(true).open(temporary.path());
        }
        let (temporary, file) = disk.create_temporary()?;
        self.file = Some(temporary);
        Ok(file)
    }
}

// === impl CounterGuard ===

impl CounterGuard {
    fn new(sum: Arc<AtomicU64>) -> CounterGuard {
        CounterGuard { sum, amount: 0 }
    }

    fn add(&mut self, bytes: u64) {
        self.sum.fetch_add(bytes, Ordering::Relaxed);
        self.amount += bytes;
    }

    fn total(&self) -> u64 {
        self.sum.load(Ordering::Relaxed)
    }

    fn clear(&mut self) {
        self.sum
            .fetch_sub(std::mem::take(&mut self.amount), Ordering::Relaxed);
    }
}

impl Drop for CounterGuard {
    fn drop(&mut self) {
        self.clear();
    }
}
