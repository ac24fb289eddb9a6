//! Positions in the replicated log.

use std::cmp::Ordering;

use bytes::Bytes;

/// The position of an entry in the replicated log.
///
/// Ordered as Raft orders log ids: by term, then by index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, bincode::Encode, bincode::Decode)]
pub struct Position {
    /// The entry's number in the log.
    pub index: u64,
    /// The term in which it was proposed.
    pub term: u64,
}

/// The payload of a log entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Payload {
    /// A no-op that marks the start of a term.
    Blank,
    /// The group's membership, opaque to this crate.
    Membership(Bytes),
    /// An encoded [`OperationBatch`](crate::operation::OperationBatch).
    Command(Bytes),
}

/// The last entry and membership that a replica has applied.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Applied {
    /// The last applied entry; `None` before the first.
    pub position: Option<Position>,
    /// The last membership, and the entry that set it.
    pub membership: Option<(Option<Position>, Bytes)>,
}

// === impl Position ===

impl Ord for Position {
    fn cmp(&self, other: &Self) -> Ordering {
        (self.term, self.index).cmp(&(other.term, other.index))
    }
}

impl PartialOrd for Position {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl std::fmt::Display for Position {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}@{}", self.index, self.term)
    }
}
