//! The store's folder on one node. Everything here blocks, and keeps no file open between calls.
//!
//! ```text
//! tmp/{process}-{n}                                          being written; deleted at the next start
//! {partition}/{shard}/{upload}/{digest}-{id}.block           shard: the first byte of the upload id
//! {partition}/{shard}/{upload}/{digest}.manifest
//! ```
//!
//! A file is synced under `tmp` and then renamed, so every file in an upload's folder is complete.
//! A shard's lock covers every rename, link and deletion in it, and the derived counters.

mod block_file;
mod contents;
pub(crate) mod folders;
mod ledger;
mod links;
mod moving;
mod names;
mod removal;
mod writer;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Instant;

use parking_lot::Mutex;
use roost_model::PartitionId;

pub(crate) use self::block_file::Chunks;
use self::ledger::Ledgers;
pub(crate) use self::writer::{BlockWriter, Quota};
use crate::block::UploadKey;
use crate::error::ReplicaError;
use crate::metrics;
use crate::options::Options;
use crate::peers::Peers;

/// What stays free even if [`Peers::may_use_reserve`], unless half of the reserve is less.
const MIN_RESERVE_BYTES: u64 = 64 << 20;

/// Numbers the temporary files of this process.
static NEXT_TEMPORARY: AtomicU64 = AtomicU64::new(0);

type ShardKey = (PartitionId, u8);

pub(crate) struct Disk {
    root: PathBuf,
    min_free_bytes: u64,
    peers: Option<Arc<dyn Peers>>,
    sync_bytes: u64,
    syncs: bool,
    shards: Mutex<BTreeMap<ShardKey, Arc<Mutex<Shard>>>>,
    /// Whether the folders above the root have been synced since it was created.
    root_is_durable: AtomicBool,
    /// The number of bytes written but not yet synced, across all blocks.
    unsynced: Arc<AtomicU64>,
}

/// Cached state of one shard's folder.
#[derive(Default)]
struct Shard {
    /// The total size of the shard's files, or `None` until it has been computed.
    bytes: Option<u64>,
    /// Whether the folders above it have been synced since it was created.
    is_durable: bool,
    ledgers: Ledgers,
}

/// A file under `tmp`. Dropping it deletes it, unless it was renamed.
struct Temporary(Option<PathBuf>);

// === impl Disk ===

impl Disk {
    pub(crate) fn new(root: PathBuf, options: &Options) -> Disk {
        Disk {
            root,
            min_free_bytes: options.min_free_bytes,
            peers: None,
            sync_bytes: options.sync_bytes,
            syncs: options.sync,
            shards: Mutex::default(),
            root_is_durable: AtomicBool::new(false),
            unsynced: Arc::default(),
        }
    }

    /// Lets `peers` decide when writes may use the reserve.
    pub(crate) fn with_peers(mut self, peers: Arc<dyn Peers>) -> Disk {
        self.peers = Some(peers);
        self
    }

    pub(crate) fn root(&self) -> &Path {
        &self.root
    }

    /// Returns the free bytes of the file system on which the root is, or will be created.
    pub(crate) fn free_bytes(&self) -> io::Result<u64> {
        for folder in self.root.ancestors().chain([Path::new(".")]) {
            match rustix::fs::statvfs(folder) {
                Ok(space) => return Ok(space.f_bavail.saturating_mul(space.f_frsize)),
                Err(rustix::io::Errno::NOENT) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Err(io::ErrorKind::NotFound.into())
    }

    fn check_free_space(&self, bytes: u64) -> Result<(), ReplicaError> {
        let reserve = match &self.peers {
            Some(peers) if peers.may_use_reserve() => {
                MIN_RESERVE_BYTES.min(self.min_free_bytes / 2)
            }
            _ => self.min_free_bytes,
        };
        if self.free_bytes()? < reserve.saturating_add(bytes) {
            return Err(ReplicaError::DiskFull);
        }
        Ok(())
    }

    fn shard(&self, key: ShardKey) -> Arc<Mutex<Shard>> {
        self.shards.lock().entry(key).or_default().clone()
    }

    fn temporary_folder(&self) -> PathBuf {
        self.root.join("tmp")
    }

    fn partition_folder(&self, partition: PartitionId) -> PathBuf {
        self.root.join(partition.to_string())
    }

    fn shard_folder(&self, (partition, shard): ShardKey) -> PathBuf {
        self.partition_folder(partition)
            .join(format!("{shard:02x}"))
    }

    fn upload_folder(&self, key: UploadKey) -> PathBuf {
        self.shard_folder(shard_of(key))
            .join(key.upload.to_string())
    }

    fn create_temporary(&self) -> io::Result<(Temporary, File)> {
        let number = NEXT_TEMPORARY.fetch_add(1, Ordering::Relaxed);
        let folder = self.temporary_folder();
        let path = folder.join(format!("{}-{number}", std::process::id()));
        let file = match File::create(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                folders::create(&folder)?;
                File::create(&path)?
            }
            created => created?,
        };
        Ok((Temporary(Some(path)), file))
    }

    fn sync_file(&self, file: &File) -> io::Result<()> {
        if self.syncs {
            let started = Instant::now();
            file.sync_data()?;
            metrics::synced(started.elapsed());
        }
        Ok(())
    }

    /// Makes the entries of an upload's folder durable, and the folder itself.
    fn sync_folders(&self, key: UploadKey) -> io::Result<()> {
        if !self.syncs {
            return Ok(());
        }
        let shard = self.shard(shard_of(key));
        let (upload_is_durable, shard_is_durable) = {
            let mut shard = shard.lock();
            let ledger = shard.ledgers.cached(key.upload);
            (
                ledger.is_some_and(|ledger| ledger.is_durable),
                shard.is_durable,
            )
        };
        folders::sync(&self.upload_folder(key))?;
        if !upload_is_durable {
            folders::sync(&self.shard_folder(shard_of(key)))?;
        }
        if !shard_is_durable {
            folders::sync(&self.partition_folder(key.partition))?;
            folders::sync(&self.root)?;
        }
        if !self.root_is_durable.load(Ordering::Acquire) {
            for folder in self.root.ancestors().skip(1) {
                // Ignore errors: this process did not create a folder that it cannot open or sync.
                let _ = folders::sync(folder);
            }
            self.root_is_durable.store(true, Ordering::Release);
        }
        let mut shard = shard.lock();
        shard.is_durable = true;
        if let Some(ledger) = shard.ledgers.cached(key.upload) {
            ledger.is_durable = true;
        }
        Ok(())
    }
}

fn shard_of(key: UploadKey) -> ShardKey {
    (key.partition, key.upload.as_bytes()[0])
}

// === impl Shard ===

impl Shard {
    /// Renames a synced file into an upload's folder. Returns whether the name is new.
    fn publish(&mut self, mut file: Temporary, folder: &Path, name: &str) -> io::Result<bool> {
        let target = folder.join(name);
        let added = fs::metadata(file.path())?.len();
        let replaced = folders::length(&target)?;
        folders::create(folder)?;
        fs::rename(file.path(), &target)?;
        file.0 = None;
        self.count(added, replaced.unwrap_or(0));
        Ok(replaced.is_none())
    }

    /// Deletes a file of an upload, if it exists.
    fn delete(&mut self, path: &Path) -> io::Result<()> {
        if let Some(length) = folders::length(path)? {
            fs::remove_file(path)?;
            self.count(0, length);
        }
        Ok(())
    }

    fn count(&mut self, added: u64, removed: u64) {
        self.bytes = self
            .bytes
            .map(|bytes| (bytes + added).saturating_sub(removed));
    }
}

// === impl Temporary ===

impl Temporary {
    fn path(&self) -> &Path {
        self.0.as_deref().unwrap_or(Path::new(""))
    }
}

impl Drop for Temporary {
    fn drop(&mut self) {
        if let Some(path) = &self.0 {
            // On failure, the file is deleted at the next start.
            let _ = fs::remove_file(path);
        }
    }
}
