//! The list of blocks that make up a file's content.

use roost_model::codec;
use roost_model::file::{FileContent, UploadId};

use crate::block::{BlockRef, Digest, MAX_LIST_BLOCKS, finish_digest, new_hasher};

const VERSION: u8 = 1;
/// Upper bound on a manifest's size. An entry takes at most 106 bytes.
pub(crate) const MAX_MANIFEST_BYTES: usize = MAX_LIST_BLOCKS * 128;

/// Blocks in the order of the file, with the encoded form whose SHA-256 identifies the manifest.
#[derive(Debug)]
pub(crate) struct Manifest {
    blocks: Vec<BlockRef>,
    bytes: Vec<u8>,
    digest: Digest,
    size: u64,
}

impl Manifest {
    pub(crate) fn new(blocks: Vec<BlockRef>) -> Manifest {
        let bytes = codec::encode(VERSION, &blocks);
        Manifest::from_parts(blocks, bytes)
    }

    pub(crate) fn decode(bytes: Vec<u8>) -> Option<Manifest> {
        let (_, blocks) = codec::decode(VERSION, &bytes).ok()?;
        Some(Manifest::from_parts(blocks, bytes))
    }

    /// Decodes bytes if they are the manifest of `content`.
    pub(crate) fn decode_for(content: FileContent, bytes: Vec<u8>) -> Option<Manifest> {
        Manifest::decode(bytes).filter(|manifest| manifest.describes(content))
    }

    fn from_parts(blocks: Vec<BlockRef>, bytes: Vec<u8>) -> Manifest {
        let mut hasher = new_hasher();
        hasher.update(&bytes);
        Manifest {
            size: (blocks.iter()).fold(0, |sum: u64, block| sum.saturating_add(block.size)),
            digest: finish_digest(hasher),
            blocks,
            bytes,
        }
    }

    pub(crate) fn describes(&self, content: FileContent) -> bool {
        self.content(content.upload) == content
    }

    pub(crate) fn content(&self, upload: UploadId) -> FileContent {
        FileContent {
            upload,
            manifest: self.digest,
            size: self.size,
        }
    }

    /// Returns whether the manifest needs a file. One with at most one block can be rebuilt from that block's file
    /// name.
    pub(crate) fn needs_file(&self) -> bool {
        self.blocks.len() > 1
    }

    pub(crate) fn blocks(&self) -> &[BlockRef] {
        &self.blocks
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    pub(crate) fn digest(&self) -> &Digest {
        &self.digest
    }
}
