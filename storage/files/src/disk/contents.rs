//! Finds, reads and stores the blocks and manifests of an upload, and quarantines damaged ones.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{self, Write};
use std::ops::Range;

use roost_model::PartitionId;
use roost_model::file::FileContent;

use super::{Chunks, Disk, block_file, folders, names, shard_of};
use crate::block::{BlockId, BlockRef, UploadKey};
use crate::error::ReplicaError;
use crate::manifest::Manifest;
use crate::metrics;

impl Disk {
    /// Reads the manifest (the block list) of `content`. A damaged manifest is deleted.
    pub(crate) fn manifest(
        &self,
        partition: PartitionId,
        content: FileContent,
    ) -> Result<Manifest, ReplicaError> {
        let key = UploadKey::new(partition, content.upload);
        let folder = self.upload_folder(key);
        let path = folder.join(names::manifest(&content.manifest));
        let Some(bytes) = folders::optional(fs::read(&path))? else {
            let blocks = folders::names(&folder)?.into_iter();
            let single_blocks = blocks.filter_map(|name| {
                names::parse_block(name.trim_end_matches(names::DAMAGED_SUFFIX), content.size)
            });
            let candidates = single_blocks.map(|block| vec![block]).chain([Vec::new()]);
            let found = candidates
                .map(Manifest::new)
                .find(|manifest| manifest.describes(content));
            return found.ok_or(ReplicaError::Missing);
        };
        match Manifest::decode(bytes) {
            Some(manifest) if manifest.describes(content) => Ok(manifest),
            Some(manifest) if *manifest.digest() == content.manifest => Err(ReplicaError::Missing),
            _ => {
                metrics::damage_found();
                tracing::warn!(file = %path.display(), "deleted a damaged manifest of an uploaded file");
                self.shard(shard_of(key)).lock().delete(&path)?;
                Err(ReplicaError::Damaged)
            }
        }
    }

    /// Returns the blocks of a manifest that are absent or have the wrong length, each once.
    pub(crate) fn missing(&self, key: UploadKey, manifest: &Manifest) -> io::Result<Vec<BlockRef>> {
        let folder = self.upload_folder(key);
        let mut missing = Vec::new();
        for block in manifest.blocks().iter().collect::<BTreeSet<_>>() {
            let length = folders::length(&folder.join(names::block(block)))?;
            if length != Some(block_file::file_length(block.size)) {
                missing.push(block.clone());
            }
        }
        Ok(missing)
    }

    pub(crate) fn holds(
        &self,
        partition: PartitionId,
        content: FileContent,
    ) -> Result<bool, ReplicaError> {
        let key = UploadKey::new(partition, content.upload);
        match self.manifest(partition, content) {
            Ok(manifest) => Ok(self.missing(key, &manifest)?.is_empty()),
            Err(ReplicaError::Missing | ReplicaError::Damaged) => Ok(false),
            Err(other) => Err(other),
        }
    }

    /// Reads and verifies chunks of a block. Quarantines the block if it is damaged.
    pub(crate) fn read(
        &self,
        key: UploadKey,
        block: &BlockRef,
        indexes: Range<u64>,
    ) -> Result<Chunks, ReplicaError> {
        let path = self.upload_folder(key).join(names::block(block));
        let read = block_file::read(&path, block, indexes);
        match &read {
            Ok(read) => metrics::read(
                read.chunks
                    .iter()
                    .map(|chunk| chunk.data().len() as u64)
                    .sum(),
            ),
            Err(ReplicaError::Damaged) => self.quarantine(key, block)?,
            Err(_) => {}
        }
        read
    }

    /// Reads one chunk of a block that may be quarantined. Only the digest of the whole block can verify the chunk.
    pub(crate) fn salvage(
        &self,
        key: UploadKey,
        block: &BlockRef,
        index: u64,
    ) -> Result<Chunks, ReplicaError> {
        let read = |name| block_file::salvage(&self.upload_folder(key).join(name), block, index);
        // Try the normal name again last: a concurrent repair restores the block, and then deletes the quarantined
        // file.
        read(names::block(block))
            .or_else(|_| read(names::damaged(block)))
            .or_else(|_| read(names::block(block)))
    }

    /// Renames a damaged block, so that it counts as absent.
    pub(crate) fn quarantine(&self, key: UploadKey, block: &BlockRef) -> io::Result<()> {
        let folder = self.upload_folder(key);
        let path = folder.join(names::block(block));
        let shard = self.shard(shard_of(key));
        let mut shard = shard.lock();
        shard.ledgers.remove(key.upload);
        shard.bytes = None;
        if folders::optional(fs::rename(&path, folder.join(names::damaged(block))))?.is_some() {
            metrics::damage_found();
            tracing::warn!(file = %path.display(), "found a damaged block of an uploaded file; it is fetched from another replica");
        }
        Ok(())
    }

    /// Returns an upload's newest block for each wanted block id, with its timestamp.
    pub(crate) fn newest_blocks(
        &self,
        key: UploadKey,
        is_wanted: impl Fn(&BlockId) -> bool,
    ) -> Result<Vec<(u64, BlockRef)>, ReplicaError> {
        let mut newest = BTreeMap::new();
        let folder = self.upload_folder(key);
        for name in folders::names(&folder)? {
            let parsed = names::parse_block(&name, 0);
            let Some(mut block) = parsed.filter(|block| is_wanted(&block.id)) else {
                continue;
            };
            let Some(length) = folders::length(&folder.join(name))? else {
                continue;
            };
            block.size = block_file::data_size(length);
            let version = match self.read(key, &block, 0..0) {
                Ok(read) => Some((read.stamp, block.clone())),
                Err(ReplicaError::Missing | ReplicaError::Damaged) => None,
                Err(other) => return Err(other),
            };
            let known: &mut Option<_> = newest.entry(block.id).or_default();
            *known = version.max(known.take());
        }
        Ok(newest.into_values().flatten().collect())
    }

    /// Returns whether the upload may store this manifest.
    pub(crate) fn has_room_for(&self, key: UploadKey, manifest: &Manifest) -> io::Result<bool> {
        let folder = self.upload_folder(key);
        if !manifest.needs_file() || folder.join(names::manifest(manifest.digest())).exists() {
            return Ok(true);
        }
        let shard = self.shard(shard_of(key));
        let mut shard = shard.lock();
        Ok(shard
            .ledgers
            .load(key.upload, &folder)?
            .has_room_for_manifest())
    }

    /// Stores a manifest, and makes it durable together with the directory entries of its blocks.
    pub(crate) fn store_manifest(
        &self,
        key: UploadKey,
        manifest: &Manifest,
    ) -> Result<(), ReplicaError> {
        if manifest.blocks().is_empty() {
            return Ok(());
        }
        let folder = self.upload_folder(key);
        let name = names::manifest(manifest.digest());
        let shard = self.shard(shard_of(key));
        let mut is_new = false;
        // Skip the free space check: the blocks are already stored, and are useless without their manifest.
        if manifest.needs_file() {
            let (temporary, mut file) = self.create_temporary()?;
            file.write_all(manifest.bytes())?;
            self.sync_file(&file)?;
            is_new = shard.lock().publish(temporary, &folder, &name)?;
        }
        if let Some(ledger) = shard.lock().ledgers.cached(key.upload) {
            ledger.mark_listed();
            if is_new {
                ledger.add_manifest(manifest.bytes().len() as u64);
            }
        }
        Ok(self.sync_folders(key)?)
    }
}
