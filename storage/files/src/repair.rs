//! Checks this node's copy of a file's content, and fetches the missing blocks.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use roost_model::PartitionId;
use roost_model::file::FileContent;
use tokio::time::{Instant, sleep};

use crate::block::{BlockRef, UploadKey, finish_digest, new_hasher};
use crate::chunk::chunk_count;
use crate::disk::{Chunks, Disk};
use crate::error::{ReadError, ReplicaError};
use crate::incoming::Incoming;
use crate::manifest::Manifest;
use crate::metrics;
use crate::protocol::MAX_READ_CHUNKS;
use crate::remote::Remote;
use crate::shared::Shared;

/// How long a repair waits for blocks that are still arriving, as they do at the slowest replica of every upload.
const ARRIVAL_TIMEOUT: Duration = Duration::from_secs(2);
const ARRIVAL_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The outcome of [`FileStore::ensure`](crate::FileStore::ensure).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ensured {
    /// This node had all of the content.
    WasHere,
    /// This node fetched this many bytes of blocks; 0 if it lacked only the manifest or empty blocks.
    Fetched(u64),
}

/// The outcome of [`FileStore::verify`](crate::FileStore::verify).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verified {
    /// This node has all of the content, undamaged.
    Intact,
    /// This node lacks a part. The rest is undamaged.
    Incomplete,
    /// A part was damaged, and has been dropped.
    Damaged,
}

pub(crate) async fn ensure(
    shared: &Arc<Shared>,
    partition: PartitionId,
    content: FileContent,
) -> Result<Ensured, ReadError> {
    let key = UploadKey::new(partition, content.upload);
    let manifest = match shared
        .on_disk(move |disk| disk.manifest(partition, content))
        .await
    {
        Ok(manifest) => return fetch_missing(shared, key, &Arc::new(manifest)).await,
        Err(ReplicaError::Missing | ReplicaError::Damaged) => {
            Remote::new(shared, key).manifest(content).await?
        }
        Err(other) => return Err(other.into()),
    };
    complete(shared, key, Arc::new(manifest))
        .await
        .map(Ensured::Fetched)
}

/// Fetches the missing blocks of a manifest, and then stores it. Returns the number of bytes fetched.
pub(crate) async fn complete(
    shared: &Arc<Shared>,
    key: UploadKey,
    manifest: Arc<Manifest>,
) -> Result<u64, ReadError> {
    let fetched = fetch_missing(shared, key, &manifest).await?;
    shared
        .on_disk(move |disk| disk.store_manifest(key, &manifest))
        .await?;
    Ok(match fetched {
        Ensured::WasHere => 0,
        Ensured::Fetched(bytes) => bytes,
    })
}

pub(crate) async fn fetch_missing(
    shared: &Arc<Shared>,
    key: UploadKey,
    manifest: &Arc<Manifest>,
) -> Result<Ensured, ReadError> {
    let find_missing = || {
        let manifest = manifest.clone();
        shared.on_disk(move |disk| disk.missing(key, &manifest).map_err(ReplicaError::from))
    };
    if find_missing().await?.is_empty() {
        return Ok(Ensured::WasHere);
    }
    let activity = shared.activity(key);
    let deadline = Instant::now() + ARRIVAL_TIMEOUT;
    while activity.is_receiving() && Instant::now() < deadline {
        sleep(ARRIVAL_POLL_INTERVAL).await;
    }
    let _fetching = activity.fetching.lock().await;
    let missing = find_missing().await?;
    if missing.is_empty() {
        return Ok(Ensured::WasHere);
    }
    let mut remote = Remote::new(shared, key);
    let mut fetched = 0;
    for block in missing {
        fetched += block.size;
        fetch_block(shared, &mut remote, key, block).await?;
    }
    Ok(Ensured::Fetched(fetched))
}

async fn fetch_block(
    shared: &Arc<Shared>,
    remote: &mut Remote,
    key: UploadKey,
    block: BlockRef,
) -> Result<(), ReadError> {
    let _permit = shared.fetches.acquire().await;
    let mut incoming = Incoming::new(shared, key, block.id.clone(), None);
    let mut hasher = new_hasher();
    let mut stamp = 0;
    for first in batches(&block) {
        let read = match remote.chunks(&block, first..first + MAX_READ_CHUNKS).await {
            Ok(read) => read,
            Err(_) => Box::pin(salvage(shared, remote, key, &block, first)).await?,
        };
        stamp = stamp.max(read.stamp);
        read.chunks
            .iter()
            .for_each(|chunk| hasher.update(&chunk.data()));
        let bytes: usize = read.chunks.iter().map(|chunk| chunk.data().len()).sum();
        incoming.append(read.chunks).await?;
        shared.peers.pace_repair(bytes).await;
    }
    if finish_digest(hasher) != block.digest {
        return Err(ReadError::Unavailable(
            "a fetched block does not match its digest".to_owned(),
        ));
    }
    let size = block.size;
    incoming.finish(block, stamp).await?;
    metrics::repaired(size);
    Ok(())
}

/// Collects one read's chunks, starting at `first`, from replicas that are each damaged in different places.
async fn salvage(
    shared: &Arc<Shared>,
    remote: &mut Remote,
    key: UploadKey,
    block: &BlockRef,
    first: u64,
) -> Result<Chunks, ReadError> {
    let mut salvaged = Chunks {
        stamp: 0,
        chunks: Vec::new(),
    };
    for index in first..chunk_count(block.size).min(first + MAX_READ_CHUNKS) {
        let local = block.clone();
        let read = match shared
            .on_disk(move |disk| disk.salvage(key, &local, index))
            .await
        {
            Ok(read) => read,
            Err(_) => remote.salvage(block, index).await?,
        };
        salvaged.stamp = salvaged.stamp.max(read.stamp);
        salvaged.chunks.extend(read.chunks);
    }
    Ok(salvaged)
}

pub(crate) async fn verify(
    shared: &Arc<Shared>,
    partition: PartitionId,
    content: FileContent,
) -> io::Result<Verified> {
    let key = UploadKey::new(partition, content.upload);
    let manifest = match shared
        .on_disk(move |disk| disk.manifest(partition, content))
        .await
    {
        Ok(manifest) => manifest,
        Err(error) => return classify_error(error),
    };
    let mut verified = Verified::Intact;
    for block in manifest.blocks().iter().collect::<BTreeSet<_>>() {
        if let Err(error) = verify_block(shared, key, block).await {
            let found = classify_error(error)?;
            if verified != Verified::Damaged {
                verified = found;
            }
        }
    }
    Ok(verified)
}

async fn verify_block(
    shared: &Arc<Shared>,
    key: UploadKey,
    block: &BlockRef,
) -> Result<(), ReplicaError> {
    let mut hasher = new_hasher();
    for first in batches(block) {
        let block = block.clone();
        let hash = move |disk: &Disk| {
            let read = disk.read(key, &block, first..first + MAX_READ_CHUNKS)?;
            read.chunks
                .iter()
                .for_each(|chunk| hasher.update(&chunk.data()));
            Ok::<_, ReplicaError>(hasher)
        };
        hasher = shared.on_disk(hash).await?;
    }
    if finish_digest(hasher) == block.digest {
        return Ok(());
    }
    let block = block.clone();
    shared
        .on_disk(move |disk| disk.quarantine(key, &block))
        .await?;
    Err(ReplicaError::Damaged)
}

fn classify_error(error: ReplicaError) -> io::Result<Verified> {
    match error {
        ReplicaError::Missing => Ok(Verified::Incomplete),
        ReplicaError::Damaged => Ok(Verified::Damaged),
        other => Err(io::Error::other(other)),
    }
}

/// Returns the first chunk index of each batch of a block. An empty block needs one read, for its header.
fn batches(block: &BlockRef) -> impl Iterator<Item = u64> + use<> {
    (0..chunk_count(block.size).max(1)).step_by(MAX_READ_CHUNKS as usize)
}
