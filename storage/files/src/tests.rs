//! The store on several nodes in one process, over real folders.

mod backups;
mod bounds;
mod faults;
mod lists;
mod network;
mod ownership;
mod space;
mod transfers;
mod writes;

use std::io;
use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use futures::{Stream, StreamExt, TryStreamExt, stream};
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use roost_model::PartitionId;
use roost_model::file::{FileContent, UploadId};

use crate::chunk::CHUNK_BYTES;
use crate::{Block, BlockId, BlockSources, Expect, FileStore, ListEntry, ListError, WriteError};

const PARTITION: PartitionId = PartitionId(3);
const UNLIMITED: u64 = u64::MAX;

fn upload(number: u16) -> UploadId {
    let mut bytes = [7; 16];
    bytes[..2].copy_from_slice(&number.to_le_bytes());
    UploadId::from_bytes(bytes)
}

fn id(text: &str) -> BlockId {
    BlockId::new(text.as_bytes()).unwrap()
}

/// Generates bytes in which all chunks differ.
fn data(seed: u64, length: usize) -> Bytes {
    let mut pattern = vec![0; length.min(10_007)];
    SmallRng::seed_from_u64(seed).fill_bytes(&mut pattern);
    let mut bytes = pattern.repeat(length.div_ceil(10_007));
    bytes.truncate(length);
    bytes.into()
}

/// Returns a body whose pieces are not aligned with chunks.
fn body(bytes: &Bytes) -> impl Stream<Item = io::Result<Bytes>> + Send + use<> {
    let bytes = bytes.clone();
    let starts = (0..bytes.len()).step_by(50_000);
    stream::iter(starts).map(move |start| Ok(bytes.slice(start..bytes.len().min(start + 50_000))))
}

fn expect(max_bytes: u64, stamp: u64) -> Expect {
    Expect {
        max_bytes,
        md5: None,
        stamp,
    }
}

async fn put_whole(
    store: &FileStore,
    number: u16,
    bytes: &Bytes,
) -> Result<FileContent, WriteError> {
    let put = store.put_whole(PARTITION, upload(number), body(bytes), expect(UNLIMITED, 1));
    Ok(put.await?.0)
}

/// Writes a block of upload 1.
async fn put_block(
    store: &FileStore,
    name: &str,
    bytes: &Bytes,
    expect: Expect,
) -> Result<Block, WriteError> {
    store
        .stage_block(PARTITION, upload(1), id(name), body(bytes), expect)
        .await
        .map(|(block, _)| block)
}

/// Stores a block list with the latest blocks of upload 1.
async fn put_list(store: &FileStore, names: &[&str]) -> Result<FileContent, ListError> {
    let entries: Vec<_> = names
        .iter()
        .map(|name| ListEntry::Latest(id(name)))
        .collect();
    store
        .put_list_from(
            PARTITION,
            upload(1),
            &entries,
            &BlockSources::default(),
            UNLIMITED,
        )
        .await
}

/// Writes upload 1 as a file of three blocks, the second of them empty.
async fn put_blocks(store: &FileStore) -> (FileContent, Bytes) {
    let bytes = data(9, 9 * CHUNK_BYTES + 77);
    let cut = 6 * CHUNK_BYTES + 5;
    for (name, part) in [
        ("a", bytes.slice(..cut)),
        ("b", Bytes::new()),
        ("c", bytes.slice(cut..)),
    ] {
        put_block(store, name, &part, expect(UNLIMITED, 1))
            .await
            .unwrap();
    }
    (put_list(store, &["a", "b", "c"]).await.unwrap(), bytes)
}

async fn collect(stream: impl Stream<Item = io::Result<Bytes>>) -> io::Result<Bytes> {
    Ok(stream.try_collect::<Vec<_>>().await?.concat().into())
}

async fn read_range(
    store: &FileStore,
    content: FileContent,
    range: Range<u64>,
) -> io::Result<Bytes> {
    collect(store.read(PARTITION, content, range).await?).await
}

async fn assert_reads(store: &FileStore, content: FileContent, expected: &[u8]) {
    let read = read_range(store, content, 0..content.size).await.unwrap();
    assert!(
        read == expected,
        "read {} bytes that differ from the {} written",
        read.len(),
        expected.len()
    );
}

async fn eventually(description: &str, condition: impl AsyncFn() -> bool) {
    let result = tokio::time::timeout(Duration::from_secs(60), async {
        while !condition().await {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    });
    result
        .await
        .unwrap_or_else(|_| panic!("timed out waiting until {description}"));
}
