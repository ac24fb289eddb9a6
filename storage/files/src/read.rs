//! Streams a byte range of a file. Each step reads a few chunks from this node's disk, or else from another replica.
//!
//! Between steps a reader holds those chunks and nothing else, so a client that stops reading blocks no other request.

use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{StreamExt, stream};
use roost_model::PartitionId;
use roost_model::file::FileContent;

use crate::block::{BlockRef, UploadKey};
use crate::chunk::{CHUNK_BYTES, chunk_count, chunk_span};
use crate::error::{ReadError, ReplicaError};
use crate::manifest::Manifest;
use crate::remote::Remote;
use crate::shared::Shared;
use crate::{local, repair};

/// Chunks per read from the local disk.
const LOCAL_CHUNKS: u64 = 2;
/// Chunks per read from another node, which costs a round trip.
const REMOTE_CHUNKS: u64 = 4;

/// The bytes of a file. The stream ends after its first error.
pub type ByteStream = BoxStream<'static, io::Result<Bytes>>;

/// A cursor over a file's content.
pub(crate) struct Reader {
    shared: Arc<Shared>,
    key: UploadKey,
    manifest: Manifest,
    remote: Remote,
    /// The index of the current block, and its offset in the content.
    block: (usize, u64),
    /// The bytes of the content that are still to be read.
    unread: Range<u64>,
    ready: VecDeque<Bytes>,
}

pub(crate) async fn read(
    shared: &Arc<Shared>,
    partition: PartitionId,
    content: FileContent,
    range: Range<u64>,
) -> Result<ByteStream, ReadError> {
    let start = range.start;
    let end = range.end;
    let size = content.size;
    if start > end || end > size {
        return Err(ReadError::InvalidRange { start, end, size });
    }
    let mut reader = Reader::open(shared, partition, content).await?;
    reader.unread = range;
    reader.fill().await?;
    Ok(reader.into_stream())
}

impl Reader {
    /// Opens a reader of the whole content.
    pub(crate) async fn open(
        shared: &Arc<Shared>,
        partition: PartitionId,
        content: FileContent,
    ) -> Result<Reader, ReadError> {
        let key = UploadKey::new(partition, content.upload);
        let mut remote = Remote::new(shared, key);
        let manifest = match local::manifest(shared, partition, content).await {
            Ok(manifest) => manifest,
            Err(local_error) => remote
                .manifest(content)
                .await
                .map_err(|remote_error| combine(local_error, remote_error))?,
        };
        Ok(Reader {
            shared: shared.clone(),
            key,
            manifest,
            remote,
            block: (0, 0),
            unread: 0..content.size,
            ready: VecDeque::new(),
        })
    }

    /// Creates a reader of one block.
    pub(crate) fn of_block(shared: &Arc<Shared>, key: UploadKey, block: BlockRef) -> Reader {
        Reader {
            shared: shared.clone(),
            key,
            unread: 0..block.size,
            manifest: Manifest::new(vec![block]),
            remote: Remote::new(shared, key),
            block: (0, 0),
            ready: VecDeque::new(),
        }
    }

    pub(crate) fn manifest(&self) -> &Manifest {
        &self.manifest
    }

    pub(crate) fn into_stream(self) -> ByteStream {
        let next = |mut reader: Reader| async move {
            reader.fill().await?;
            Ok(reader.ready.pop_front().map(|bytes| (bytes, reader)))
        };
        stream::try_unfold(self, next).boxed()
    }

    /// Reads the next chunks, unless some are ready or the range is done.
    async fn fill(&mut self) -> Result<(), ReadError> {
        if !self.ready.is_empty() || self.unread.is_empty() {
            return Ok(());
        }
        let blocks = self.manifest.blocks();
        while self.block.1 + blocks[self.block.0].size <= self.unread.start {
            self.block = (self.block.0 + 1, self.block.1 + blocks[self.block.0].size);
        }
        let block = &blocks[self.block.0];
        let offset = self.block.1;
        let block_range = self.unread.start - offset..(self.unread.end - offset).min(block.size);
        let first = block_range.start / CHUNK_BYTES as u64;
        let end = chunk_count(block_range.end);
        let indexes = |count: u64| first..end.min(first + count);
        let read = match local::chunks(&self.shared, self.key, block, indexes(LOCAL_CHUNKS)).await {
            Ok(read) => read,
            Err(local_error) => {
                let mut read = self.remote.chunks(block, indexes(REMOTE_CHUNKS)).await;
                if matches!(read, Err(ReadError::Missing))
                    || (read.is_err() && local_error == ReplicaError::Damaged)
                {
                    // No replica has the whole block, but together they may have all its chunks.
                    let damaged = Arc::new(Manifest::new(vec![block.clone()]));
                    if Box::pin(repair::fetch_missing(&self.shared, self.key, &damaged))
                        .await
                        .is_ok()
                    {
                        read =
                            Ok(
                                local::chunks(&self.shared, self.key, block, indexes(LOCAL_CHUNKS))
                                    .await?,
                            );
                    }
                }
                read.map_err(|remote_error| combine(local_error, remote_error))?
            }
        };
        for (index, chunk) in (first..).zip(read.chunks) {
            let span = chunk_span(block.size, index);
            let from = block_range.start.max(span.start);
            let to = block_range.end.min(span.end);
            let chunk_range = (from - span.start) as usize..(to - span.start) as usize;
            self.ready.push_back(chunk.data().slice(chunk_range));
            self.unread.start = offset + to;
        }
        Ok(())
    }
}

/// Combines the local and remote errors. Data is not reported as missing if the local disk failed.
fn combine(local_error: ReplicaError, remote_error: ReadError) -> ReadError {
    match (local_error, remote_error) {
        (ReplicaError::Failed(reason), ReadError::Missing) => ReadError::Disk(reason),
        (_, remote_error) => remote_error,
    }
}
