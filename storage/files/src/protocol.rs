//! The messages between stores. A pipe carries one request and its response.
//!
//! ```text
//! Write, chunk…, End  ─►   ◄─ Written…, Done          Inventory ─►   ◄─ Working…, Blocks
//! Seal                ─►   ◄─ Working…, Done          Manifest  ─►   ◄─ Manifest
//! Read                ─►   ◄─ Chunks, chunk…          Holds     ─►   ◄─ Holds
//! Link                ─►   ◄─ Working…, Done
//! ```
//!
//! `Refused` may replace any response. A message is `[version][kind][payload]`: a chunk, or a part of an encoded
//! request or reply. The requester closes the pipe. Variants are only appended.

use std::collections::BTreeSet;
use std::ops::Range;

use bincode::{Decode, Encode};
use bytes::Bytes;
use futures::StreamExt;
use roost_model::file::{FileContent, UploadId};
use roost_model::{PartitionId, codec};

use crate::block::{BlockId, BlockRef, UploadKey};
use crate::chunk::Chunk;
use crate::error::ReplicaError;
use crate::peers::{MAX_MESSAGE_BYTES, Receiver, Sender};

const VERSION: u8 = 1;
/// The kind of the last or only part of a value. Chunks have the kind 0.
const LAST_PART: u8 = 1;
/// The kind of a non-final part.
const PART: u8 = 2;
/// The maximum size of an encoded value. The largest possible `Blocks` reply takes 12 MB.
const MAX_VALUE_BYTES: usize = 32 << 20;
/// Maximum chunks per `Read`.
pub(crate) const MAX_READ_CHUNKS: u64 = 16;

#[derive(Debug, Encode, Decode)]
pub(crate) enum Request {
    /// Store the block whose chunks follow.
    Write {
        key: UploadKey,
        id: BlockId,
        stamp: u64,
        max_bytes: Option<u64>,
    },
    /// Ends a `Write`, with the block's id, digest and size.
    End(BlockRef),
    /// List the newest block of each id.
    Inventory(UploadKey),
    /// Store this manifest, after fetching those of its blocks that are missing.
    Seal {
        key: UploadKey,
        manifest: Vec<u8>,
    },
    Manifest(PartitionId, FileContent),
    Holds(PartitionId, FileContent),
    Read {
        key: UploadKey,
        block: BlockRef,
        indexes: Range<u64>,
    },
    /// Like a `Read` of one chunk, but also from a damaged block.
    Salvage {
        key: UploadKey,
        block: BlockRef,
        index: u64,
    },
    /// Add blocks of other uploads to this one, skipping those that are absent.
    Link {
        key: UploadKey,
        blocks: Vec<(UploadId, BlockRef)>,
        max_bytes: u64,
    },
    /// Like `Inventory`, but only for the ids with these hashes.
    PartialInventory {
        key: UploadKey,
        id_hashes: BTreeSet<u64>,
    },
}

#[derive(Debug, Encode, Decode)]
pub(crate) enum Reply {
    Refused(ReplicaError),
    /// The block or the manifest is durable.
    Done,
    /// A heartbeat: the request is still being processed.
    Working,
    /// This many more chunks have been written, freeing their buffer space.
    Written(u32),
    /// Blocks with their timestamps.
    Blocks(Vec<(u64, BlockRef)>),
    Manifest(Vec<u8>),
    Holds(bool),
    /// The requested chunks follow.
    Chunks {
        stamp: u64,
    },
}

/// Encodes a value as one or more messages.
pub(crate) fn encode(value: &impl Encode) -> Vec<Bytes> {
    let encoded = codec::encode(VERSION, value);
    let parts = encoded.chunks(MAX_MESSAGE_BYTES - 2);
    let count = parts.len();
    let message = |(index, part): (usize, &[u8])| {
        let kind = if index + 1 == count { LAST_PART } else { PART };
        Bytes::from([&[VERSION, kind], part].concat())
    };
    parts.enumerate().map(message).collect()
}

pub(crate) async fn send_messages(
    sender: &mut Sender,
    messages: &[Bytes],
) -> Result<(), ReplicaError> {
    for message in messages {
        sender.send(message.clone()).await.map_err(pipe_error)?;
    }
    Ok(())
}

pub(crate) async fn send_reply(sender: &mut Sender, reply: Reply) -> Result<(), ReplicaError> {
    let messages = encode(&reply);
    drop(reply);
    send_messages(sender, &messages).await
}

/// Receives the next message. Cancel-safe.
pub(crate) async fn receive_message(receiver: &mut Receiver) -> Result<Bytes, ReplicaError> {
    let message = receiver.next().await;
    message
        .ok_or_else(|| ReplicaError::failed("it closed the stream"))?
        .map_err(pipe_error)
}

pub(crate) async fn receive_chunk(receiver: &mut Receiver) -> Result<Chunk, ReplicaError> {
    Chunk::from_message(receive_message(receiver).await?).ok_or_else(ReplicaError::unexpected)
}

/// Receives the next reply, with `Refused` as an error.
pub(crate) async fn receive_reply(receiver: &mut Receiver) -> Result<Reply, ReplicaError> {
    let first = receive_message(receiver).await?;
    match receive_value(first, receiver).await? {
        Reply::Refused(error) => Err(error),
        reply => Ok(reply),
    }
}

/// Receives the value that begins with the message `first`.
pub(crate) async fn receive_value<T: Decode<()>>(
    first: Bytes,
    receiver: &mut Receiver,
) -> Result<T, ReplicaError> {
    let mut message = first;
    let mut encoded = Vec::new();
    loop {
        let [VERSION, kind @ (PART | LAST_PART), ref part @ ..] = message[..] else {
            return Err(ReplicaError::failed(
                "a message has an unknown version or kind",
            ));
        };
        encoded.extend_from_slice(part);
        if kind == LAST_PART {
            let decoded = codec::decode(VERSION, &encoded);
            return decoded
                .map(|(_, value)| value)
                .map_err(|error| ReplicaError::Failed(error.to_string()));
        }
        if encoded.len() > MAX_VALUE_BYTES {
            return Err(ReplicaError::failed("a message is too long"));
        }
        message = receive_message(receiver).await?;
    }
}

/// Converts a pipe error, ignoring its kind so that it is never reported as a full disk.
pub(crate) fn pipe_error(error: std::io::Error) -> ReplicaError {
    ReplicaError::Failed(error.to_string())
}
