//! The store's public operations.

use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::SystemTime;
use std::{fmt, io};

use bytes::Bytes;
use futures::Stream;
use roost_model::file::{BlockRecord, FileContent, UploadId};
use roost_model::{NodeId, PartitionId};

use crate::block::{Block, BlockId, Expect, ListEntry, UploadKey};
use crate::disk::Disk;
use crate::error::{ListError, ReadError, WriteError};
use crate::list::{BlockList, BlockSources};
use crate::options::Options;
use crate::peers::{Peers, Pipe};
use crate::read::ByteStream;
use crate::repair::{Ensured, Verified};
use crate::shared::Shared;
use crate::transfer::BlockVersion;
use crate::{archive, list, quorum, read, repair, server, transfer, write};

/// Stores the bytes of one hub's files on one node. A "content" is one immutable version of a file. Clones refer to the
/// same store.
///
/// Every operation may be cancelled by dropping its future.
#[derive(Clone)]
pub struct FileStore {
    shared: Arc<Shared>,
}

impl FileStore {
    /// Opens the store in `folder`, and deletes leftover temporary files. Creates nothing.
    ///
    /// Background tasks and disk operations run on the tokio runtime of this call, wherever the store is used later.
    ///
    /// # Errors
    /// If the folder cannot be read, or the caller is outside a runtime.
    pub fn open(
        folder: impl Into<PathBuf>,
        peers: Arc<dyn Peers>,
        options: Options,
    ) -> io::Result<FileStore> {
        let runtime = tokio::runtime::Handle::try_current().map_err(io::Error::other)?;
        let disk = Disk::new(folder.into(), &options).with_peers(peers.clone());
        disk.remove_temporary_files()?;
        let shared = Arc::new(Shared::new(disk, peers, options, runtime));
        Ok(FileStore { shared })
    }

    /// Answers the one request that `from` sends on a pipe that it opened.
    pub async fn serve(&self, from: NodeId, pipe: Pipe) {
        server::serve(self.shared.clone(), from, pipe).await;
    }

    /// Streams a block to all voters, and returns when a majority has synced it. The record identifies this version
    /// in a block list.
    ///
    /// # Errors
    /// [`WriteError`]. The block may still have been stored, but only if its body was complete and verified.
    pub async fn stage_block(
        &self,
        partition: PartitionId,
        upload: UploadId,
        id: BlockId,
        body: impl Stream<Item = io::Result<Bytes>>,
        expect: Expect,
    ) -> Result<(Block, BlockRecord), WriteError> {
        let key = UploadKey::new(partition, upload);
        write::put_block(&self.shared, key, id, body, expect).await
    }

    /// Stores a body as a complete content, without a block list. The same bytes give the same content.
    ///
    /// # Errors
    /// [`WriteError`].
    pub async fn put_whole(
        &self,
        partition: PartitionId,
        upload: UploadId,
        body: impl Stream<Item = io::Result<Bytes>>,
        expect: Expect,
    ) -> Result<(FileContent, Block), WriteError> {
        let key = UploadKey::new(partition, upload);
        write::put_whole(&self.shared, key, body, expect).await
    }

    /// Creates a content from the listed blocks, and returns when a majority holds all of it. The same blocks give
    /// the same content. It may use blocks of other uploads, and does not depend on those uploads afterwards.
    ///
    /// # Errors
    /// [`ListError`].
    pub async fn put_list_from(
        &self,
        partition: PartitionId,
        upload: UploadId,
        entries: &[ListEntry],
        sources: &BlockSources,
        max_bytes: u64,
    ) -> Result<FileContent, ListError> {
        let key = UploadKey::new(partition, upload);
        list::put_list(&self.shared, key, entries, sources, max_bytes).await
    }

    /// Lists the blocks that [`FileStore::put_list_from`] would find.
    ///
    /// # Errors
    /// [`WriteError`] if no majority answers, the store is busy, or there are too many blocks.
    pub async fn block_list(
        &self,
        partition: PartitionId,
        upload: UploadId,
        sources: &BlockSources,
    ) -> Result<BlockList, WriteError> {
        list::block_list(&self.shared, UploadKey::new(partition, upload), sources).await
    }

    /// Streams a range of a content, from this node's disk where possible, and from any other replica otherwise.
    ///
    /// # Errors
    /// [`ReadError`] if the first bytes cannot be read. The stream ends with an error if later ones cannot.
    pub async fn read(
        &self,
        partition: PartitionId,
        content: FileContent,
        range: Range<u64>,
    ) -> Result<ByteStream, ReadError> {
        read::read(&self.shared, partition, content, range).await
    }

    /// Fetches the parts of a content that are missing on this node.
    ///
    /// # Errors
    /// [`ReadError`]. The blocks that were fetched stay.
    pub async fn ensure(
        &self,
        partition: PartitionId,
        content: FileContent,
    ) -> Result<Ensured, ReadError> {
        repair::ensure(&self.shared, partition, content).await
    }

    /// Returns whether this node has the manifest and every block of a content. The blocks are not read.
    pub async fn holds(&self, partition: PartitionId, content: FileContent) -> bool {
        let holds = move |disk: &Disk| disk.holds(partition, content);
        self.shared.on_disk(holds).await.unwrap_or(false)
    }

    /// Reads this node's copy of a content, checks all its checksums and digests, and discards damaged parts.
    /// [`FileStore::ensure`] fetches them again.
    ///
    /// # Errors
    /// If the disk fails for another reason than damage.
    pub async fn verify(
        &self,
        partition: PartitionId,
        content: FileContent,
    ) -> io::Result<Verified> {
        let verified = repair::verify(&self.shared, partition, content).await;
        if !matches!(verified, Ok(Verified::Intact)) {
            self.shared
                .record_failed_read(UploadKey::new(partition, content.upload));
        }
        verified
    }

    /// Returns the uploads that this node has found missing or damaged on its disk since the last call.
    pub fn take_failed_reads(&self, partition: PartitionId) -> Vec<UploadId> {
        Vec::from_iter(
            self.shared
                .failed_reads
                .lock()
                .remove(&partition)
                .unwrap_or_default(),
        )
    }

    /// Returns the reachable nodes that hold all of a content, in ascending order.
    pub async fn holders(&self, partition: PartitionId, content: FileContent) -> Vec<NodeId> {
        quorum::holders(&self.shared, partition, content).await
    }

    /// Lists the uploads with data on this node, each with its last write time by the local clock.
    ///
    /// # Errors
    /// If the disk fails.
    pub async fn uploads(&self, partition: PartitionId) -> io::Result<Vec<(UploadId, SystemTime)>> {
        (self.shared.on_disk(move |disk| disk.uploads(partition))).await
    }

    /// Deletes all local data of an upload.
    ///
    /// # Errors
    /// If the disk fails.
    pub async fn remove_upload(&self, partition: PartitionId, upload: UploadId) -> io::Result<()> {
        let key = UploadKey::new(partition, upload);
        (self.shared.on_disk(move |disk| disk.remove_upload(key))).await
    }

    /// Deletes this node's blocks and manifests of an upload that no content of `keep` references. That includes
    /// uncommitted blocks, so the upload must accept no more writes. Deletes nothing while this node lacks the manifest
    /// of a kept content.
    ///
    /// # Errors
    /// If the disk fails.
    pub async fn trim_upload(
        &self,
        partition: PartitionId,
        upload: UploadId,
        keep: &[FileContent],
    ) -> io::Result<()> {
        let key = UploadKey::new(partition, upload);
        let keep = keep.to_vec();
        (self.shared.on_disk(move |disk| disk.trim(key, &keep))).await
    }

    /// Returns the partitions that have a folder on this node, in ascending order.
    ///
    /// # Errors
    /// If the disk fails.
    pub async fn partitions(&self) -> io::Result<Vec<PartitionId>> {
        self.shared.on_disk(Disk::partitions).await
    }

    /// Deletes all local data of a partition.
    ///
    /// # Errors
    /// If the disk fails.
    pub async fn remove_partition(&self, partition: PartitionId) -> io::Result<()> {
        let remove = move |disk: &Disk| disk.remove_partition(partition);
        self.shared.on_disk(remove).await
    }

    /// Deletes the store's folder. A later write creates it again.
    ///
    /// # Errors
    /// If the disk fails.
    pub async fn remove_all(&self) -> io::Result<()> {
        self.shared.on_disk(Disk::remove_all).await
    }

    /// Returns the total size of all blocks and manifests on this node. The first call visits every file; later ones
    /// are quick.
    ///
    /// # Errors
    /// If the disk fails.
    pub async fn bytes_used(&self) -> io::Result<u64> {
        self.shared.on_disk(Disk::bytes_used).await
    }

    /// Returns the free bytes of the store's file system. This is one system call.
    ///
    /// # Errors
    /// If `statvfs` fails.
    pub fn free_bytes(&self) -> io::Result<u64> {
        self.shared.disk.free_bytes()
    }

    /// Streams a content with its manifest, in the form that [`FileStore::import`] and [`Import`](crate::Import) read.
    /// Every failure is an item of the stream; its kind is `NotFound` for [`ReadError::Missing`].
    pub fn export(&self, partition: PartitionId, content: FileContent) -> ByteStream {
        archive::export(self.shared.clone(), partition, content)
    }

    /// Checks an export of `content`, and stores it on a majority.
    ///
    /// # Errors
    /// [`WriteError`]; `Body` with the kind `InvalidData` if the export is damaged or belongs to another file.
    pub async fn import(
        &self,
        partition: PartitionId,
        content: FileContent,
        export: impl Stream<Item = io::Result<Bytes>>,
    ) -> Result<(), WriteError> {
        archive::import(&self.shared, partition, content, export, false).await
    }
}

/// The operations with which a standby site copies uploads.
impl FileStore {
    /// Like [`FileStore::import`], but reads only the manifest if the replicas already have all of its blocks.
    ///
    /// # Errors
    /// As [`FileStore::import`].
    pub async fn import_if_missing(
        &self,
        partition: PartitionId,
        content: FileContent,
        export: impl Stream<Item = io::Result<Bytes>>,
    ) -> Result<(), WriteError> {
        archive::import(&self.shared, partition, content, export, true).await
    }

    /// Returns an upload's newest block for the id of each record, or for all ids.
    ///
    /// # Errors
    /// [`WriteError`] if no majority answers.
    pub async fn newest_blocks(
        &self,
        partition: PartitionId,
        upload: UploadId,
        records: Option<Vec<BlockRecord>>,
    ) -> Result<Vec<BlockVersion>, WriteError> {
        transfer::list(&self.shared, UploadKey::new(partition, upload), records).await
    }

    /// Streams a block's bytes. An error has the kind `NotFound` if no replica has them.
    pub fn export_block(
        &self,
        partition: PartitionId,
        upload: UploadId,
        block: BlockVersion,
    ) -> ByteStream {
        transfer::export(&self.shared, UploadKey::new(partition, upload), block)
    }

    /// Checks a block's bytes, and stores them on a majority.
    ///
    /// # Errors
    /// [`WriteError`]. A block with other bytes is not stored.
    pub async fn import_block(
        &self,
        partition: PartitionId,
        upload: UploadId,
        block: BlockVersion,
        bytes: impl Stream<Item = io::Result<Bytes>>,
    ) -> Result<(), WriteError> {
        let key = UploadKey::new(partition, upload);
        transfer::import(&self.shared, key, block, bytes).await
    }
}

impl fmt::Debug for FileStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FileStore")
            .field("folder", &self.shared.disk.root())
            .finish_non_exhaustive()
    }
}
