//! Block ids, write constraints and block list entries.

use std::fmt;

use bincode::de::Decoder;
use bincode::error::DecodeError;
use bincode::{Decode, Encode};
use roost_model::PartitionId;
use roost_model::file::{BlockRecord, UploadId};
use thiserror::Error;

/// Maximum blocks in one list, as in the Blob protocol.
pub const MAX_LIST_BLOCKS: usize = 50_000;
const MAX_ID_BYTES: usize = 64;

/// A SHA-256.
pub(crate) type Digest = [u8; 32];

/// The name that a client gives to a block: 1 to 64 opaque bytes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Encode)]
pub struct BlockId(Vec<u8>);

/// A block id of a length that is not allowed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("invalid block id of {0} bytes: must be 1 to {MAX_ID_BYTES} bytes")]
pub struct InvalidBlockId(pub usize);

/// The constraints on a write.
#[derive(Debug, Clone, Copy)]
pub struct Expect {
    /// The maximum size of the body. At each replica, it also limits the total size of the blocks that the upload has
    /// written since its last block list. Including older and replaced blocks, an upload may use twice as much.
    pub max_bytes: u64,
    /// The MD5 that the body must have.
    pub md5: Option<[u8; 16]>,
    /// The cluster's time in microseconds. Of two blocks with one id, the one with the higher stamp is the latest.
    pub stamp: u64,
}

/// A block that a majority has synced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Block {
    /// Its length in bytes.
    pub size: u64,
    /// Its MD5, if [`Expect::md5`] was given.
    pub md5: Option<[u8; 16]>,
}

/// One entry of a block list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ListEntry {
    /// The newest block with this id, falling back to the committed content if that is from the same upload.
    Latest(BlockId),
    /// The newest block with this id. It may already be part of an earlier block list, so that clients can retry a
    /// list.
    Uncommitted(BlockId),
    /// The block with this id in the committed content.
    Committed(BlockId),
}

/// One version of a block. It identifies immutable bytes within an upload.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub(crate) struct BlockRef {
    pub(crate) id: BlockId,
    pub(crate) digest: Digest,
    pub(crate) size: u64,
}

/// An upload and its partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub(crate) struct UploadKey {
    pub(crate) partition: PartitionId,
    pub(crate) upload: UploadId,
}

// === impl BlockId ===

impl BlockId {
    /// The id of the only block of a single PUT. It is empty, so no client can use it.
    pub(crate) const WHOLE: BlockId = BlockId(Vec::new());

    /// Creates an id from raw bytes, not base64.
    ///
    /// # Errors
    /// [`InvalidBlockId`] if `bytes` is empty or longer than 64.
    pub fn new(bytes: &[u8]) -> Result<BlockId, InvalidBlockId> {
        BlockId::stored(bytes.to_vec())
            .filter(|id| *id != BlockId::WHOLE)
            .ok_or(InvalidBlockId(bytes.len()))
    }

    /// Returns the id's bytes.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// Returns the hash by which a [`BlockRecord`] names the id.
    pub(crate) fn record_hash(&self) -> u64 {
        let mut hasher = new_hasher();
        hasher.update(&self.0);
        let digest = finish_digest(hasher);
        u64::from_be_bytes(std::array::from_fn(|index| digest[index]))
    }

    /// Like [`BlockId::new`], but accepts [`BlockId::WHOLE`].
    pub(crate) fn stored(bytes: Vec<u8>) -> Option<BlockId> {
        (bytes.len() <= MAX_ID_BYTES).then_some(BlockId(bytes))
    }
}

impl<Context> Decode<Context> for BlockId {
    fn decode<D: Decoder<Context = Context>>(decoder: &mut D) -> Result<Self, DecodeError> {
        BlockId::stored(Vec::decode(decoder)?).ok_or(DecodeError::Other("block id too long"))
    }
}

bincode::impl_borrow_decode!(BlockId);

impl fmt::Display for BlockId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0.escape_ascii())
    }
}

// === impl BlockRef ===

impl BlockRef {
    pub(crate) fn record(&self, stamp: u64) -> BlockRecord {
        let checksum = u32::from_be_bytes(std::array::from_fn(|index| self.digest[index]));
        BlockRecord::new(self.id.record_hash(), stamp, checksum)
    }
}

// === impl UploadKey ===

impl UploadKey {
    pub(crate) fn new(partition: PartitionId, upload: UploadId) -> UploadKey {
        UploadKey { partition, upload }
    }
}

pub(crate) fn finish_digest(hasher: ring::digest::Context) -> Digest {
    let mut digest = [0; 32];
    digest.copy_from_slice(hasher.finish().as_ref());
    digest
}

pub(crate) fn new_hasher() -> ring::digest::Context {
    ring::digest::Context::new(&ring::digest::SHA256)
}
