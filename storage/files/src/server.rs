//! Handles file store requests, both from other nodes and from this node itself.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use roost_model::NodeId;
use tokio::time::timeout;

use crate::block::{BlockId, UploadKey};
use crate::chunk::Chunk;
use crate::disk::{Chunks, Disk, Quota};
use crate::error::ReplicaError;
use crate::incoming::Incoming;
use crate::manifest::Manifest;
use crate::peers::Pipe;
use crate::protocol::{self, MAX_READ_CHUNKS, Reply, Request};
use crate::shared::Shared;
use crate::{local, repair};

/// Maximum chunks per disk write.
const MAX_WRITE_CHUNKS: usize = 8;
/// How long a block may wait for its next chunk. The sender times out silent clients; this cleans up after a frozen
/// sender.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(60 * 60);
/// Capacity of a pipe to the local node.
const LOCAL_PIPE_MESSAGES: usize = 2 * MAX_WRITE_CHUNKS;

/// Opens a pipe to the store of `node`, which may be this one.
pub(crate) async fn connect(shared: &Arc<Shared>, node: NodeId) -> Result<Pipe, ReplicaError> {
    if node != shared.peers.me() {
        return shared.peers.open(node).await.map_err(protocol::pipe_error);
    }
    let (client_end, server_end) = Pipe::pair(LOCAL_PIPE_MESSAGES);
    shared
        .runtime
        .spawn(serve(shared.clone(), node, server_end));
    Ok(client_end)
}

pub(crate) async fn serve(shared: Arc<Shared>, from: NodeId, mut pipe: Pipe) {
    let last = Box::pin(handle_request(&shared, from, &mut pipe))
        .await
        .unwrap_or_else(|refusal| {
            tracing::debug!(%from, %refusal, "refused a request of the file store");
            Some(Reply::Refused(refusal))
        });
    // Dropping the pipe may discard the response, so the requester closes it.
    let close = async {
        if let Some(reply) = last {
            protocol::send_reply(&mut pipe.sender, reply).await?;
        }
        while protocol::receive_message(&mut pipe.receiver).await.is_ok() {}
        Ok::<(), ReplicaError>(())
    };
    let _ = timeout(shared.options.peer_timeout, close).await;
}

/// Executes the pipe's request. Returns the final reply, or `None` if it has already been sent.
async fn handle_request(
    shared: &Arc<Shared>,
    from: NodeId,
    pipe: &mut Pipe,
) -> Result<Option<Reply>, ReplicaError> {
    let request = async {
        let first = protocol::receive_message(&mut pipe.receiver).await?;
        protocol::receive_value(first, &mut pipe.receiver).await
    };
    let reply = match shared.within_peer_timeout(from, request).await? {
        Request::Write {
            key,
            id,
            stamp,
            max_bytes,
        } => {
            receive_block(shared, pipe, key, id, stamp, max_bytes).await?;
            Reply::Done
        }
        Request::End(_) => return Err(ReplicaError::unexpected()),
        Request::Inventory(key) => {
            let blocks = shared.on_disk(move |disk| disk.newest_blocks(key, |_| true));
            Reply::Blocks(with_heartbeat(shared, pipe, blocks).await?)
        }
        Request::PartialInventory { key, id_hashes } => {
            let is_wanted = move |id: &BlockId| id_hashes.contains(&id.record_hash());
            let blocks = shared.on_disk(move |disk| disk.newest_blocks(key, is_wanted));
            Reply::Blocks(with_heartbeat(shared, pipe, blocks).await?)
        }
        Request::Seal { key, manifest } => {
            with_heartbeat(shared, pipe, Box::pin(seal(shared, key, manifest))).await?;
            Reply::Done
        }
        Request::Manifest(partition, content) => Reply::Manifest(
            local::manifest(shared, partition, content)
                .await?
                .bytes()
                .to_vec(),
        ),
        Request::Holds(partition, content) => Reply::Holds(
            shared
                .on_disk(move |disk| disk.holds(partition, content))
                .await?,
        ),
        Request::Read {
            key,
            block,
            indexes,
        } => {
            if indexes.end.saturating_sub(indexes.start) > MAX_READ_CHUNKS {
                return Err(ReplicaError::unexpected());
            }
            let _permit = shared.served_reads.acquire().await;
            let read = local::chunks(shared, key, &block, indexes).await?;
            return send_chunks(shared, from, pipe, read).await.map(|()| None);
        }
        Request::Link {
            key,
            blocks,
            max_bytes,
        } => {
            let linked = shared.on_disk(move |disk| disk.link_blocks(key, &blocks, max_bytes));
            with_heartbeat(shared, pipe, linked).await?;
            Reply::Done
        }
        Request::Salvage { key, block, index } => {
            let _permit = shared.served_reads.acquire().await;
            let read = shared
                .on_disk(move |disk| disk.salvage(key, &block, index))
                .await?;
            return send_chunks(shared, from, pipe, read).await.map(|()| None);
        }
    };
    Ok(Some(reply))
}

async fn send_chunks(
    shared: &Shared,
    to: NodeId,
    pipe: &mut Pipe,
    read: Chunks,
) -> Result<(), ReplicaError> {
    let mut messages = protocol::encode(&Reply::Chunks { stamp: read.stamp });
    messages.extend(read.chunks.into_iter().map(Chunk::into_message));
    shared
        .within_peer_timeout(to, protocol::send_messages(&mut pipe.sender, &messages))
        .await
}

/// Receives a block. Chunks are written as they arrive, so none is held in memory while waiting for more.
async fn receive_block(
    shared: &Arc<Shared>,
    pipe: &mut Pipe,
    key: UploadKey,
    id: BlockId,
    stamp: u64,
    max_bytes: Option<u64>,
) -> Result<(), ReplicaError> {
    let activity = shared.activity(key);
    let in_flight = activity.in_flight.clone();
    let quota = max_bytes.map(|max_bytes| Quota {
        max_bytes,
        in_flight: in_flight.clone(),
    });
    let mut incoming = Incoming::new(shared, key, id, quota);
    loop {
        let first = timeout(CHUNK_TIMEOUT, protocol::receive_message(&mut pipe.receiver)).await;
        let mut next = Some(first.map_err(|_| ReplicaError::timed_out())??);
        let mut chunks = Vec::new();
        while let Some(chunk) = next.clone().and_then(Chunk::from_message) {
            chunks.push(chunk);
            next = None;
            if chunks.len() < MAX_WRITE_CHUNKS {
                next = protocol::receive_message(&mut pipe.receiver)
                    .now_or_never()
                    .transpose()?;
            }
        }
        let written = chunks.len() as u32;
        if written > 0 {
            incoming.append(chunks).await?;
        }
        let Some(message) = next else {
            let sent = protocol::send_reply(&mut pipe.sender, Reply::Written(written));
            timeout(CHUNK_TIMEOUT, sent)
                .await
                .map_err(|_| ReplicaError::timed_out())??;
            continue;
        };
        return match protocol::receive_value(message, &mut pipe.receiver).await? {
            Request::End(block) => incoming.finish(block, stamp).await,
            _ => Err(ReplicaError::unexpected()),
        };
    }
}

async fn seal(shared: &Arc<Shared>, key: UploadKey, manifest: Vec<u8>) -> Result<(), ReplicaError> {
    let busy = |_| ReplicaError::failed("it is storing too many block lists");
    let _permit = shared.seals.try_acquire().map_err(busy)?;
    let manifest = Arc::new(Manifest::decode(manifest).ok_or_else(ReplicaError::unexpected)?);
    let checked = manifest.clone();
    if !shared
        .on_disk(move |disk: &Disk| disk.has_room_for(key, &checked))
        .await?
    {
        return Err(ReplicaError::TooManyBlocks);
    }
    repair::complete(shared, key, manifest).await?;
    Ok(())
}

/// Sends `Working` while `work` lasts. The work continues if the requester disconnects, as it does once it has a
/// majority.
async fn with_heartbeat<T>(shared: &Shared, pipe: &mut Pipe, work: impl Future<Output = T>) -> T {
    let interval = shared.options.peer_timeout / 4;
    let mut work = pin!(work);
    loop {
        if let Ok(done) = timeout(interval, &mut work).await {
            return done;
        }
        let sent = timeout(
            interval,
            protocol::send_reply(&mut pipe.sender, Reply::Working),
        )
        .await;
        if !matches!(sent, Ok(Ok(()))) {
            return work.await;
        }
    }
}
