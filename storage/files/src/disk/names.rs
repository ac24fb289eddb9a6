//! The names of the files in an upload's folder.

use crate::block::{BlockId, BlockRef, Digest};

const BLOCK_SUFFIX: &str = ".block";
const MANIFEST_SUFFIX: &str = ".manifest";
pub(super) const DAMAGED_SUFFIX: &str = ".damaged";

pub(super) fn block(block: &BlockRef) -> String {
    format!(
        "{}-{}{BLOCK_SUFFIX}",
        hex::encode(block.digest),
        hex::encode(block.id.as_bytes())
    )
}

/// Returns the name of a quarantined block. It is kept until repair, since it may hold the last copy of intact chunks.
pub(super) fn damaged(block: &BlockRef) -> String {
    self::block(block) + DAMAGED_SUFFIX
}

pub(super) fn manifest(digest: &Digest) -> String {
    format!("{}{MANIFEST_SUFFIX}", hex::encode(digest))
}

pub(super) fn is_manifest(name: &str) -> bool {
    name.ends_with(MANIFEST_SUFFIX)
}

/// Parses the name of a block file with `size` bytes of data.
pub(super) fn parse_block(name: &str, size: u64) -> Option<BlockRef> {
    let (digest, id) = name.strip_suffix(BLOCK_SUFFIX)?.split_once('-')?;
    Some(BlockRef {
        id: BlockId::stored(hex::decode(id).ok()?)?,
        digest: hex::decode(digest).ok()?.try_into().ok()?,
        size,
    })
}
