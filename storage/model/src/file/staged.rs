//! Replicated records of uncommitted blocks.
//!
//! Clients reuse block ids. Without these records, committing a block list could use a stale block if the newer one was
//! lost.

use std::collections::BTreeMap;

use bincode::{Decode, Encode};

use super::UploadId;
use crate::time::Timestamp;

/// Maximum number of uncommitted blocks per file name, as in the Blob protocol.
const MAX_RECORDS: usize = 100_000;

/// Identifies one version of a block. Records with the same block id are ordered from oldest to newest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct BlockRecord {
    /// A hash of the block's id.
    pub id_hash: u64,
    stamp: u64,
    checksum: u32,
}

/// The uploads with uncommitted blocks for one file name, and their acknowledged blocks. `own` refers to the upload
/// that is being committed.
#[derive(Debug, Clone, Default, Encode, Decode)]
pub struct StagedUploads {
    uploads: Vec<UploadId>,
    /// Maps the hash of each block id to the stamp and checksum of its newest write.
    own: BTreeMap<u64, (u64, u32)>,
    others: BTreeMap<u64, (u64, u32)>,
}

impl BlockRecord {
    /// Creates a record. `stamp` increases with each write to a block id, and `checksum` covers the block's bytes.
    pub fn new(id_hash: u64, stamp: u64, checksum: u32) -> Self {
        Self {
            id_hash,
            stamp,
            checksum,
        }
    }

    /// Returns the lowest stamp of a block that is written at `at`.
    pub fn stamp_at(at: Timestamp) -> u64 {
        at.as_millis().saturating_mul(1000)
    }

    /// Returns whether this is the acknowledged block or a newer write. A copy of the block may have lost its stamp, so
    /// an equal checksum suffices. A newer write may not have been acknowledged.
    fn is_current(self, (stamp, checksum): (u64, u32)) -> bool {
        self.checksum == checksum || self.stamp > stamp
    }
}

impl StagedUploads {
    /// Adds an upload with its acknowledged blocks.
    pub fn add(&mut self, upload: UploadId, is_own: bool, blocks: Vec<BlockRecord>) {
        self.uploads.push(upload);
        let records = if is_own {
            &mut self.own
        } else {
            &mut self.others
        };
        for block in blocks {
            if is_own || records.len() < MAX_RECORDS || records.contains_key(&block.id_hash) {
                let newest = records.entry(block.id_hash).or_default();
                *newest = (block.stamp, block.checksum).max(*newest);
            }
        }
    }

    /// Returns the uploads, which may include the one being committed.
    pub fn uploads(&self) -> &[UploadId] {
        &self.uploads
    }

    /// Returns whether a block of the upload being committed is the latest write to its block id.
    pub fn allows_own(&self, block: BlockRecord) -> bool {
        let known = self.own.get(&block.id_hash);
        known.is_none_or(|known| block.is_current(*known))
    }

    /// Returns the stamp of a block's newest write. The records have it even if a copy of the block has lost it.
    pub fn newest_stamp(&self, block: BlockRecord) -> u64 {
        [&self.own, &self.others]
            .into_iter()
            .filter_map(|records| records.get(&block.id_hash))
            .filter(|(_, checksum)| *checksum == block.checksum)
            .fold(block.stamp, |newest, (stamp, _)| newest.max(*stamp))
    }

    /// Returns whether no upload has replaced a block of the stored file with other bytes.
    pub fn allows_committed(&self, block: BlockRecord) -> bool {
        let known = [&self.own, &self.others].map(|records| records.get(&block.id_hash));
        known
            .into_iter()
            .flatten()
            .all(|known| block.is_current(*known))
    }

    /// Returns whether a block of another upload is the latest write to a block id that the upload being committed has
    /// not written.
    pub fn allows_other(&self, block: BlockRecord) -> bool {
        let known = self.others.get(&block.id_hash);
        !self.own.contains_key(&block.id_hash)
            && known.is_some_and(|known| block.is_current(*known))
    }
}
