//! Shares blocks between uploads through hard links, so that freeing one upload never affects another.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use roost_model::file::UploadId;

use super::{Disk, Temporary, folders, names, shard_of};
use crate::block::{BlockId, BlockRef, UploadKey};
use crate::error::ReplicaError;

impl Disk {
    /// Adds blocks of other uploads to `key`. Storing a manifest makes the links durable.
    pub(crate) fn link_blocks(
        &self,
        key: UploadKey,
        blocks: &[(UploadId, BlockRef)],
        max_bytes: u64,
    ) -> Result<(), ReplicaError> {
        let folder = self.upload_folder(key);
        let shard = self.shard(shard_of(key));
        for (upload, block) in blocks {
            let name = names::block(block);
            let source = self.upload_folder(UploadKey::new(key.partition, *upload));
            let Some(file) = self.link_or_copy(&source.join(&name), block.size)? else {
                continue;
            };
            let mut shard = shard.lock();
            if folders::length(&folder.join(&name))?.is_some() {
                continue;
            }
            // The block is part of a block list, so only the limits of the whole upload apply.
            let ledger = shard.ledgers.load(key.upload, &folder)?;
            ledger.check_block(&BlockId::WHOLE, block.size, block.size, max_bytes)?;
            let is_new = shard.publish(file, &folder, &name)?;
            if let Some(ledger) = shard.ledgers.cached(key.upload) {
                ledger.add_block(block, is_new);
            }
        }
        Ok(())
    }

    /// Returns `None` if `source` is absent. Copies it on a file system without hard links.
    fn link_or_copy(&self, source: &Path, size: u64) -> Result<Option<Temporary>, ReplicaError> {
        let Some(mut original) = folders::optional(File::open(source))? else {
            return Ok(None);
        };
        let (temporary, _) = self.create_temporary()?;
        fs::remove_file(temporary.path())?;
        if fs::hard_link(source, temporary.path()).is_err() {
            self.check_free_space(size)?;
            let mut copy = File::create_new(temporary.path())?;
            io::copy(&mut original, &mut copy)?;
            self.sync_file(&copy)?;
        }
        Ok(Some(temporary))
    }
}
