//! The space that uploads use in addition to the content of files.

use bincode::{Decode, Encode};

/// The space that uploads use in addition to [`FileTotals::local_bytes`](super::FileTotals::local_bytes).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct FileOverhead {
    /// The size of the blocks that belong to no committed file.
    pub block_bytes: u64,
    /// The size of names, headers and rows, plus the padding that rounds small blocks and files up to a disk page.
    pub metadata_bytes: u64,
}

impl FileOverhead {
    pub fn total(self) -> u64 {
        self.block_bytes.saturating_add(self.metadata_bytes)
    }
}
