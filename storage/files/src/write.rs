//! Streams a body to the voters of its partition: cuts it into chunks, checks it, and ends the block.

mod fanout;
mod feeder;

use std::io;
use std::pin::pin;
use std::sync::Arc;

use bytes::Bytes;
use futures::{Stream, StreamExt};
use md5::{Digest, Md5};
use roost_model::file::{BlockRecord, FileContent};
use tokio::time::timeout;

pub(crate) use self::fanout::Fanout;
use crate::block::{Block, BlockId, BlockRef, Expect, UploadKey};
use crate::chunk::Chunker;
use crate::error::WriteError;
use crate::manifest::Manifest;
use crate::shared::Shared;
use crate::{metrics, quorum};

pub(crate) async fn put_block(
    shared: &Arc<Shared>,
    key: UploadKey,
    id: BlockId,
    body: impl Stream<Item = io::Result<Bytes>>,
    expect: Expect,
) -> Result<(Block, BlockRecord), WriteError> {
    let write = async {
        let mut fanout = Fanout::new(
            shared,
            key,
            id.clone(),
            expect.stamp,
            Some(expect.max_bytes),
        );
        let block = send_body(shared, &mut fanout, id, body, expect).await?;
        let record = block.record(expect.stamp);
        let written = Block {
            size: block.size,
            md5: expect.md5,
        };
        fanout.finish(block).await?;
        Ok((written, record))
    };
    write.await.inspect_err(metrics::write_failed)
}

pub(crate) async fn put_whole(
    shared: &Arc<Shared>,
    key: UploadKey,
    body: impl Stream<Item = io::Result<Bytes>>,
    expect: Expect,
) -> Result<(FileContent, Block), WriteError> {
    let write = async {
        let mut fanout = Fanout::new(
            shared,
            key,
            BlockId::WHOLE,
            expect.stamp,
            Some(expect.max_bytes),
        );
        let block = send_body(shared, &mut fanout, BlockId::WHOLE, body, expect).await?;
        let written = Block {
            size: block.size,
            md5: expect.md5,
        };
        if block.size == 0 {
            return Ok((Manifest::new(Vec::new()).content(key.upload), written));
        }
        // A single-block manifest needs no file, so the block is all that a replica has to store.
        let manifest = Manifest::new(vec![block.clone()]);
        let replicas = fanout.finish(block).await?;
        if shared.peers.replicas(key.partition).voters != replicas.voters {
            quorum::seal(shared, key, &manifest).await?;
        }
        Ok((manifest.content(key.upload), written))
    };
    write.await.inspect_err(metrics::write_failed)
}

/// Sends all chunks of a body, checks it against `expect`, and returns the block's reference.
pub(crate) async fn send_body(
    shared: &Shared,
    fanout: &mut Fanout,
    id: BlockId,
    body: impl Stream<Item = io::Result<Bytes>>,
    expect: Expect,
) -> Result<BlockRef, WriteError> {
    let mut body = pin!(body);
    let mut chunker = Chunker::new();
    let mut md5 = expect.md5.map(|_| Md5::new());
    while let Some(bytes) = next_bytes(shared, &mut body).await? {
        if chunker.size() + bytes.len() as u64 > expect.max_bytes {
            return Err(WriteError::TooLarge {
                max_bytes: expect.max_bytes,
            });
        }
        if let Some(md5) = &mut md5 {
            md5.update(&bytes);
        }
        let mut rest = &bytes[..];
        while let Some(chunk) = chunker.push(&mut rest) {
            fanout.send(chunk).await?;
        }
    }
    if let Some(computed) = md5.map(|md5| <[u8; 16]>::from(md5.finalize()))
        && Some(computed) != expect.md5
    {
        return Err(WriteError::Md5Mismatch { computed });
    }
    let (last, block) = chunker.finish(id);
    if let Some(chunk) = last {
        fanout.send(chunk).await?;
    }
    Ok(block)
}

/// Reads the next bytes of a body, subject to the body timeout.
pub(crate) async fn next_bytes(
    shared: &Shared,
    body: &mut (impl Stream<Item = io::Result<Bytes>> + Unpin),
) -> Result<Option<Bytes>, WriteError> {
    let limit = shared.options.body_timeout;
    let next = timeout(limit, body.next()).await.unwrap_or_else(|_| {
        let reason = format!("no bytes arrived for {} s", limit.as_secs_f32());
        Some(Err(io::Error::new(io::ErrorKind::TimedOut, reason)))
    });
    next.transpose().map_err(WriteError::Body)
}
