//! Exports and imports a file's content as a self-contained byte stream, for backups.
//!
//! ```text
//! [version: 1][length of the manifest: 4, little-endian][manifest][the file's bytes]
//! ```
//!
//! A `FileContent` holds the manifest's SHA-256, and the manifest holds each block's, so an import checks every byte.

mod decoder;
mod extract;

use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::{fmt, io};

use bytes::Bytes;
use futures::{Stream, StreamExt, TryStreamExt, stream};
use roost_model::PartitionId;
use roost_model::file::FileContent;

use self::decoder::{Decoder, Part};
pub use self::extract::Extract;
use crate::block::UploadKey;
use crate::disk::{BlockWriter, Disk};
use crate::error::{ReplicaError, WriteError};
use crate::inventory::{self, Inventory};
use crate::manifest::Manifest;
use crate::options::Options;
use crate::quorum;
use crate::read::{ByteStream, Reader};
use crate::shared::Shared;
use crate::write::{self, Fanout};

/// The timestamp of imported blocks. Any block that a client sends is newer.
const IMPORT_STAMP: u64 = 0;

/// Recreates an exported file in the folder of a store that is not open. Its methods do blocking I/O.
pub struct Import {
    disk: Disk,
    key: UploadKey,
    decoder: Decoder,
    writer: Option<BlockWriter>,
}

pub(crate) fn export(
    shared: Arc<Shared>,
    partition: PartitionId,
    content: FileContent,
) -> ByteStream {
    let open = async move {
        let reader = Reader::open(&shared, partition, content).await?;
        let header = decoder::header(reader.manifest());
        Ok::<_, io::Error>(stream::iter([Ok(header)]).chain(reader.into_stream()))
    };
    stream::once(open).try_flatten().boxed()
}

/// With `may_skip`, reads only the manifest if the replicas already have its blocks.
pub(crate) async fn import(
    shared: &Arc<Shared>,
    partition: PartitionId,
    content: FileContent,
    export: impl Stream<Item = io::Result<Bytes>>,
    mut may_skip: bool,
) -> Result<(), WriteError> {
    let key = UploadKey::new(partition, content.upload);
    let mut export = pin!(export);
    let mut decoder = Decoder::new(content);
    let mut fanout = None;
    while let Some(bytes) = write::next_bytes(shared, &mut export).await? {
        let mut rest = &bytes[..];
        while let Some(Part { id, chunk, end }) =
            decoder.next_part(&mut rest).map_err(WriteError::Body)?
        {
            let mut current =
                (fanout.take()).unwrap_or_else(|| Fanout::new(shared, key, id, IMPORT_STAMP, None));
            if let Some(chunk) = chunk {
                current.send(chunk).await?;
            }
            match end {
                Some(block) => drop(current.finish(block).await?),
                None => fanout = Some(current),
            }
        }
        if may_skip && let Some(manifest) = decoder.manifest() {
            may_skip = false;
            if Box::pin(seal_if_stored(shared, key, manifest)).await {
                return Ok(());
            }
        }
    }
    quorum::seal(shared, key, &decoder.finish().map_err(WriteError::Body)?).await
}

/// Stores the manifest on a majority if the replicas have all its blocks. Returns whether it has.
async fn seal_if_stored(shared: &Arc<Shared>, key: UploadKey, manifest: &Manifest) -> bool {
    let has_all = |stored: Inventory| {
        let mut blocks = manifest.blocks().iter();
        blocks.all(|block| stored.get(&block.id).is_some_and(|known| known.1 == *block))
    };
    let stored = inventory::fetch(shared, key, &|_| true).await;
    stored.is_ok_and(has_all) && quorum::seal(shared, key, manifest).await.is_ok()
}

// === impl Import ===

impl Import {
    /// Begins to import `content` into `folder`, which is created if need be.
    ///
    /// # Errors
    /// If the folder's file system cannot be reached.
    pub fn begin(
        folder: &Path,
        partition: PartitionId,
        content: FileContent,
    ) -> io::Result<Import> {
        let options = Options {
            min_free_bytes: 0,
            ..Options::default()
        };
        let disk = Disk::new(folder.to_owned(), &options);
        disk.free_bytes()?;
        Ok(Import {
            disk,
            key: UploadKey::new(partition, content.upload),
            decoder: Decoder::new(content),
            writer: None,
        })
    }

    /// Writes the next bytes of the export, which may be split at any point.
    ///
    /// # Errors
    /// `InvalidData` if the export is damaged or belongs to another file; `StorageFull` or another I/O error if the
    /// write fails.
    pub fn write(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        while let Some(Part { id, chunk, end }) = self.decoder.next_part(&mut bytes)? {
            let new = || BlockWriter::new(&self.disk, self.key, id, None);
            let mut writer = self.writer.take().unwrap_or_else(new);
            if let Some(chunk) = chunk {
                writer.append(&self.disk, &[chunk]).map_err(disk_error)?;
            }
            match end {
                Some(block) => writer
                    .finish(&self.disk, &block, IMPORT_STAMP)
                    .map_err(disk_error)?,
                None => self.writer = Some(writer),
            }
        }
        Ok(())
    }

    /// Makes the content durable.
    ///
    /// # Errors
    /// `InvalidData` if the export is incomplete; an I/O error if the write fails.
    pub fn finish(self) -> io::Result<()> {
        let manifest = self.decoder.finish()?;
        if !self.disk.missing(self.key, &manifest)?.is_empty() {
            return Err(io::Error::other("a block of the file was not stored"));
        }
        self.disk
            .store_manifest(self.key, &manifest)
            .map_err(disk_error)
    }
}

impl fmt::Debug for Import {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Import")
            .field("key", &self.key)
            .finish_non_exhaustive()
    }
}

fn disk_error(error: ReplicaError) -> io::Error {
    match error {
        ReplicaError::DiskFull => io::ErrorKind::StorageFull.into(),
        other => io::Error::other(other),
    }
}
