//! How much an upload has stored on this node, kept in memory so that a write need not list its folder.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::path::Path;

use roost_model::file::UploadId;

use super::{block_file, folders, names};
use crate::block::{BlockId, BlockRef};
use crate::error::ReplicaError;

/// Maximum blocks per upload, replaced ones included. The Blob protocol has the same limit for uncommitted blocks.
const MAX_BLOCKS: usize = 100_000;
/// Maximum total size of an upload's manifests, each counted as at least one page.
const MAX_MANIFESTS_BYTES: u64 = 64 << 20;
const PAGE_BYTES: u64 = 4096;
/// Ledgers cached per shard. Others are rebuilt from their folders.
const CACHED_LEDGERS: usize = 8;

/// The storage totals of one upload.
#[derive(Default)]
pub(super) struct Ledger {
    /// Whether the shard's folder has been synced since the upload's folder was created.
    pub(super) is_durable: bool,
    blocks: usize,
    block_bytes: u64,
    manifest_bytes: u64,
    /// The sizes of the blocks that were written since the last block list was stored.
    unlisted: BTreeMap<BlockId, u64>,
    unlisted_bytes: u64,
}

/// A shard's LRU cache of ledgers, most recent first.
#[derive(Default)]
pub(super) struct Ledgers(VecDeque<(UploadId, Ledger)>);

// === impl Ledger ===

impl Ledger {
    fn load(folder: &Path) -> io::Result<Ledger> {
        let mut entries = folders::entries(folder)?;
        entries.sort_by_key(|(_, metadata)| metadata.modified().ok());
        let mut ledger = Ledger::default();
        for (name, metadata) in entries {
            if let Some(block) = names::parse_block(&name, block_file::data_size(metadata.len())) {
                ledger.add_block(&block, true);
            } else if names::is_manifest(&name) {
                ledger.add_manifest(metadata.len());
                ledger.mark_listed();
            }
        }
        Ok(ledger)
    }

    /// Checks that a block of `size` bytes fits. `in_flight` is the total size of the upload's unfinished blocks,
    /// including this one.
    pub(super) fn check_block(
        &self,
        id: &BlockId,
        size: u64,
        in_flight: u64,
        max_bytes: u64,
    ) -> Result<(), ReplicaError> {
        let others = match id {
            id if *id == BlockId::WHOLE => 0,
            id => self.unlisted_bytes - self.unlisted.get(id).copied().unwrap_or(0),
        };
        if others + size > max_bytes || self.block_bytes + in_flight > max_bytes.saturating_mul(2) {
            return Err(ReplicaError::TooLarge { max_bytes });
        }
        if self.blocks >= MAX_BLOCKS {
            return Err(ReplicaError::TooManyBlocks);
        }
        Ok(())
    }

    pub(super) fn add_block(&mut self, block: &BlockRef, is_new_file: bool) {
        if is_new_file {
            self.blocks += 1;
            self.block_bytes += block.size;
        }
        if block.id != BlockId::WHOLE {
            let replaced = self.unlisted.insert(block.id.clone(), block.size);
            self.unlisted_bytes = self.unlisted_bytes + block.size - replaced.unwrap_or(0);
        }
    }

    pub(super) fn has_room_for_manifest(&self) -> bool {
        self.manifest_bytes < MAX_MANIFESTS_BYTES
    }

    pub(super) fn add_manifest(&mut self, length: u64) {
        self.manifest_bytes += length.max(PAGE_BYTES);
    }

    /// Forgets the blocks written since the last block list, so that the file's next version starts with a size of
    /// zero.
    pub(super) fn mark_listed(&mut self) {
        self.unlisted.clear();
        self.unlisted_bytes = 0;
    }
}

// === impl Ledgers ===

impl Ledgers {
    pub(super) fn load(&mut self, upload: UploadId, folder: &Path) -> io::Result<&mut Ledger> {
        let ledger = match self.remove(upload) {
            Some(ledger) => ledger,
            None => Ledger::load(folder)?,
        };
        self.0.truncate(CACHED_LEDGERS - 1);
        self.0.push_front((upload, ledger));
        Ok(&mut self.0[0].1)
    }

    pub(super) fn cached(&mut self, upload: UploadId) -> Option<&mut Ledger> {
        let entry = self.0.iter_mut().find(|(id, _)| *id == upload);
        entry.map(|(_, ledger)| ledger)
    }

    pub(super) fn remove(&mut self, upload: UploadId) -> Option<Ledger> {
        let index = self.0.iter().position(|(id, _)| *id == upload)?;
        self.0.remove(index).map(|(_, ledger)| ledger)
    }
}
