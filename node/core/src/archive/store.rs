//! Create-only objects in a folder or a bucket.

use std::fmt;
use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind, Write};
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, bail, ensure};
use bytes::Bytes;
use roost_model::routing::Failure;
use roost_sinks::BlockingBucket;

use super::options::StoreArgs;
use crate::files::{self, PartFile};

/// The object that holds the name that the hub had when the archive was created.
pub(super) const MARKER: &str = "roost-archive";
/// The prefix of the files in a folder that are still being written.
const STAGING_PREFIX: &str = ".roost-staging-";
pub(super) const MAX_READ_BYTES: u64 = 2 << 20;

/// The location of an archive. Displays as the user wrote it.
#[derive(Debug, Clone)]
pub struct Archive {
    target: PathBuf,
    /// `None` if the target is a folder.
    bucket: Option<Arc<BlockingBucket>>,
    /// The size that new objects are expected not to exceed. It determines the part size of an upload.
    expected_bytes: u64,
}

/// Excludes other writers from a folder until it is dropped.
#[derive(Debug)]
pub struct WriteLock {
    _marker: Option<File>,
}

impl Archive {
    /// Opens an archive without accessing it.
    ///
    /// # Errors
    /// The options do not fit the target.
    pub fn open(target: &Path, store: &StoreArgs) -> anyhow::Result<Self> {
        Ok(Self {
            target: target.to_owned(),
            bucket: store.open(target)?.map(Arc::new),
            expected_bytes: 0,
        })
    }

    /// Returns the same archive, prepared for the upload of an object of about `bytes`. A larger one fits too.
    pub(super) fn expecting(&self, bytes: u64) -> Self {
        Self {
            expected_bytes: bytes,
            ..self.clone()
        }
    }

    /// Returns the absolute path or URL.
    ///
    /// # Errors
    /// The folder does not exist.
    pub fn location(&self) -> io::Result<String> {
        match &self.bucket {
            Some(bucket) => Ok(bucket.url()),
            None => Ok(self.target.canonicalize()?.display().to_string()),
        }
    }

    /// Creates the archive if necessary, and prepares it for a writer. `hub` is the name that it was created under.
    ///
    /// # Errors
    /// The archive belongs to another hub, has a writer, or does not support create-only writes.
    pub async fn lock(&self, hub: &str) -> anyhow::Result<WriteLock> {
        let hub = hub.to_owned();
        let locked = self.run(move |archive| archive.lock_blocking(&hub)).await;
        locked.with_context(|| format!("cannot write to {self}"))
    }

    fn lock_blocking(&self, hub: &str) -> anyhow::Result<WriteLock> {
        self.create_folder("")?;
        // A full archive must be opened without a write, so that it can be pruned.
        if self.read_text(MARKER)?.is_none() {
            self.create(MARKER, |out| out.write_all(hub.as_bytes()))?;
        }
        let owner = self.read(MARKER, 0..self.size(MARKER)?)?;
        let owner = String::from_utf8_lossy(&owner);
        ensure!(
            owner == hub,
            "it is the archive of another hub, {owner}; give {hub} a folder of its own"
        );
        if let Some(bucket) = &self.bucket {
            let is_replaced = bucket
                .put_if_absent(MARKER, hub.into())
                .context("a create-only write failed")?;
            ensure!(
                !is_replaced,
                "the store ignores create-only writes (If-None-Match), which an archive needs"
            );
            return Ok(WriteLock { _marker: None });
        }
        let marker = File::options().write(true).open(self.target.join(MARKER))?;
        match marker.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                bail!("it is in use by another `roost backup --follow`")
            }
            Err(TryLockError::Error(error)) => return Err(error.into()),
        }
        for entry in fs::read_dir(&self.target)? {
            let entry = entry?;
            if entry
                .file_name()
                .to_string_lossy()
                .starts_with(STAGING_PREFIX)
            {
                fs::remove_file(entry.path())?;
            }
        }
        Ok(WriteLock {
            _marker: Some(marker),
        })
    }

    /// Runs `work` on a blocking thread.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Archive) -> anyhow::Result<T> + Send + 'static,
    ) -> anyhow::Result<T> {
        let archive = self.clone();
        tokio::task::spawn_blocking(move || work(&archive)).await?
    }

    pub(super) fn create_folder(&self, name: &str) -> io::Result<()> {
        let folder = self.target.join(name);
        if self.bucket.is_some() || folder.is_dir() {
            return Ok(());
        }
        fs::create_dir_all(&folder)?;
        File::open(folder.join(".."))?.sync_all()
    }

    /// Passes the timeline, name and size of every object to `visit`.
    pub(super) fn list(&self, mut visit: impl FnMut(&str, &str, u64)) -> io::Result<()> {
        if let Some(bucket) = &self.bucket {
            return bucket.list(|key, size| {
                if let Some((timeline, name)) = key.split_once('/')
                    && is_timeline(timeline)
                {
                    visit(timeline, name, size);
                }
            });
        }
        for folder in fs::read_dir(&self.target)? {
            let folder = folder?;
            let timeline = folder.file_name().to_string_lossy().into_owned();
            if !is_timeline(&timeline) {
                continue;
            }
            for file in fs::read_dir(folder.path())? {
                let file = file?;
                match fs::metadata(file.path()) {
                    // The file was pruned after the listing.
                    Err(error) if error.kind() == ErrorKind::NotFound => {}
                    metadata => visit(
                        &timeline,
                        &file.file_name().to_string_lossy(),
                        metadata?.len(),
                    ),
                }
            }
        }
        Ok(())
    }

    /// Returns the names of the objects that belong to no timeline.
    pub(super) fn list_top_level(&self) -> io::Result<Vec<String>> {
        if let Some(bucket) = &self.bucket {
            return bucket.list_top_level();
        }
        fs::read_dir(&self.target)?
            .map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()))
            .collect()
    }

    pub(super) fn size(&self, key: &str) -> io::Result<u64> {
        match &self.bucket {
            Some(bucket) => bucket.size(key),
            None => Ok(fs::metadata(self.target.join(key))?.len()),
        }
    }

    /// Reads a small object as text. Returns `None` if it does not exist.
    pub(super) fn read_text(&self, key: &str) -> io::Result<Option<String>> {
        let size = match self.size(key) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            size => size?,
        };
        let bytes = self.read(key, 0..size)?;
        Ok(Some(String::from_utf8_lossy(&bytes).into_owned()))
    }

    /// Reads up to 2 MiB from the start of `range`.
    pub(super) fn read(&self, key: &str, range: Range<u64>) -> io::Result<Bytes> {
        if range.is_empty() {
            return Ok(Bytes::new());
        }
        if let Some(bucket) = &self.bucket {
            return bucket.read(key, range);
        }
        let mut bytes = vec![0; (range.end - range.start).min(MAX_READ_BYTES) as usize];
        File::open(self.target.join(key))?.read_exact_at(&mut bytes, range.start)?;
        Ok(bytes.into())
    }

    /// Stores the output of `write` atomically and durably. Returns `false` if the key exists.
    pub(super) fn create(
        &self,
        key: &str,
        write: impl FnOnce(&mut dyn Write) -> io::Result<()>,
    ) -> io::Result<bool> {
        if let Some(bucket) = &self.bucket {
            return bucket.create(key, self.expected_bytes, write);
        }
        let staged = self
            .target
            .join(format!("{STAGING_PREFIX}{:x}", rand::random::<u64>()));
        let part = PartFile::of(staged.clone());
        let mut file = part.create()?;
        write(&mut file)?;
        file.flush()?;
        let path = self.target.join(key);
        // Unlike a rename, a link never replaces a file.
        let is_created = match fs::hard_link(files::beside(&staged, ".part"), &path) {
            Ok(()) => true,
            Err(error) if error.kind() == ErrorKind::AlreadyExists => false,
            Err(error) => return Err(error),
        };
        File::open(path.parent().unwrap_or(&self.target))?.sync_all()?;
        Ok(is_created)
    }

    pub(super) fn delete(&self, key: &str) -> io::Result<()> {
        match &self.bucket {
            Some(bucket) => bucket.delete(key),
            None => fs::remove_file(self.target.join(key)),
        }
    }

    /// Deletes a timeline's folder, unless something is left in it.
    pub(super) fn delete_folder(&self, name: &str) {
        if self.bucket.is_none() {
            drop(fs::remove_dir(self.target.join(name)));
        }
    }
}

/// Returns whether a bucket has failed or refused a request, which says nothing about the object.
pub(super) fn is_failed_request(error: &anyhow::Error) -> bool {
    let error = error.downcast_ref::<io::Error>();
    let cause = error
        .filter(|error| error.kind() != ErrorKind::NotFound)
        .and_then(io::Error::get_ref);
    cause.is_some_and(|cause| cause.is::<Failure>())
}

pub(super) fn is_timeline(name: &str) -> bool {
    name.len() == 32 && name.bytes().all(|byte| byte.is_ascii_hexdigit())
}

impl fmt::Display for Archive {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.target.display())
    }
}
