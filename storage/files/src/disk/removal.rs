//! Lists and deletes stored uploads.
//!
//! Deletions are not synced. Uploads that reappear after a power cut are deleted again.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::SystemTime;
use std::{fs, io};

use roost_model::PartitionId;
use roost_model::file::{FileContent, UploadId};

use super::{Disk, Shard, ShardKey, folders, names, shard_of};
use crate::block::UploadKey;
use crate::error::ReplicaError;

impl Disk {
    pub(crate) fn partitions(&self) -> io::Result<Vec<PartitionId>> {
        let names = folders::names(&self.root)?;
        let mut partitions: Vec<PartitionId> = names.iter().flat_map(|name| name.parse()).collect();
        partitions.sort_unstable();
        Ok(partitions)
    }

    pub(crate) fn uploads(
        &self,
        partition: PartitionId,
    ) -> io::Result<Vec<(UploadId, SystemTime)>> {
        let mut uploads = Vec::new();
        for shard in self.shards_of(partition)? {
            for (name, metadata) in folders::entries(&self.shard_folder(shard))? {
                if let Ok(upload) = name.parse() {
                    uploads.push((upload, metadata.modified()?));
                }
            }
        }
        Ok(uploads)
    }

    pub(crate) fn bytes_used(&self) -> io::Result<u64> {
        let mut total = 0;
        for partition in self.partitions()? {
            for key in self.shards_of(partition)? {
                let shard = self.shard(key);
                let mut shard = shard.lock();
                total += match shard.bytes {
                    Some(bytes) => bytes,
                    None => *shard
                        .bytes
                        .insert(folders::total_length(&self.shard_folder(key))?),
                };
            }
        }
        Ok(total)
    }

    pub(crate) fn trim(&self, key: UploadKey, keep: &[FileContent]) -> io::Result<()> {
        let mut kept = BTreeSet::new();
        for &content in keep.iter().filter(|content| content.upload == key.upload) {
            let manifest = match self.manifest(key.partition, content) {
                Ok(manifest) => manifest,
                Err(ReplicaError::Missing | ReplicaError::Damaged) => return Ok(()),
                Err(other) => return Err(io::Error::other(other)),
            };
            kept.insert(names::manifest(manifest.digest()));
            kept.extend(manifest.blocks().iter().map(names::block));
            kept.extend(manifest.blocks().iter().map(names::damaged));
        }
        self.remove_except(key, &kept)
    }

    pub(crate) fn remove_upload(&self, key: UploadKey) -> io::Result<()> {
        self.remove_except(key, &BTreeSet::new())
    }

    pub(crate) fn remove_partition(&self, partition: PartitionId) -> io::Result<()> {
        for key in self.shards_of(partition)? {
            let shard = self.shard(key);
            let mut shard = shard.lock();
            *shard = Shard::default();
            let folder = self.shard_folder(key);
            for name in folders::names(&folder)? {
                if name.parse::<UploadId>().is_ok() {
                    folders::remove(&folder.join(name))?;
                }
            }
            folders::remove_if_empty(&folder)?;
        }
        folders::remove_if_empty(&self.partition_folder(partition))
    }

    pub(crate) fn remove_all(&self) -> io::Result<()> {
        let removed = folders::remove(&self.root);
        self.shards.lock().clear();
        self.root_is_durable.store(false, Ordering::Release);
        removed
    }

    pub(crate) fn remove_temporary_files(&self) -> io::Result<()> {
        let folder = self.temporary_folder();
        let is_number = |text: &str| text.parse::<u64>().is_ok();
        for name in folders::names(&folder)? {
            if name
                .split_once('-')
                .is_some_and(|(process, count)| is_number(process) && is_number(count))
            {
                folders::optional(fs::remove_file(folder.join(name)))?;
            }
        }
        folders::remove_if_empty(&folder)
    }

    fn remove_except(&self, key: UploadKey, kept: &BTreeSet<String>) -> io::Result<()> {
        let folder = self.upload_folder(key);
        let shard = self.shard(shard_of(key));
        let mut shard = shard.lock();
        shard.ledgers.remove(key.upload);
        let mut is_empty = true;
        for name in folders::names(&folder)? {
            if kept.contains(&name) {
                is_empty = false;
            } else {
                shard.delete(&folder.join(name))?;
            }
        }
        if is_empty {
            folders::remove(&folder)?;
        }
        Ok(())
    }

    fn shards_of(&self, partition: PartitionId) -> io::Result<Vec<ShardKey>> {
        let names = folders::names(&self.partition_folder(partition))?;
        let shards = names.iter().flat_map(|name| u8::from_str_radix(name, 16));
        Ok(shards.map(|shard| (partition, shard)).collect())
    }
}
