//! One ordered log that can be merged with others: a partition, a node's feed, the audit log.

use std::fmt::Debug;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use roost_model::Timestamp;

use crate::error::MonitorError;

/// The maximum number of entries per read.
pub(crate) const CHUNK_ENTRIES: usize = 1000;

/// A pending read that uses the source's index.
pub(crate) type Search<T> = BoxFuture<'static, Result<Chunk<T>, MonitorError>>;

/// A log whose entries have increasing positions.
pub(crate) trait Source: Debug + Clone + Send + Sync + 'static {
    type Item: Debug + Send + Sync + 'static;

    /// Returns the source's key in a cursor.
    fn key(&self) -> String;

    /// Returns a display name, such as `node 3`.
    fn label(&self) -> String;

    /// Reads the entries from a position on, and waits up to `wait` for the first.
    fn read(
        &self,
        from: u64,
        wait: Duration,
    ) -> impl Future<Output = Result<Chunk<Self::Item>, MonitorError>> + Send;

    /// Searches a range for a limited number of entries that may match this reader's filter. Returns `None` if the
    /// source has no suitable index. In a newest-first search, [`Chunk::next`] is the end of the unsearched range.
    fn search(
        &self,
        _range: Range<u64>,
        _newest_first: bool,
        _limit: usize,
    ) -> Option<Search<Self::Item>> {
        None
    }

    /// Returns the number of entries between two positions.
    fn distance(&self, from: u64, to: u64) -> u64 {
        to.saturating_sub(from)
    }

    /// Returns the position that lies `count` entries before `end`.
    fn rewind(&self, end: u64, count: u64) -> u64 {
        end.saturating_sub(count)
    }
}

/// One entry, shared by all its readers.
#[derive(Debug)]
pub(crate) struct Entry<T> {
    pub(crate) position: u64,
    pub(crate) time: Timestamp,
    /// The estimated memory use.
    pub(crate) bytes: usize,
    pub(crate) item: T,
}

/// The result of one read.
#[derive(Debug)]
pub(crate) struct Chunk<T> {
    pub(crate) entries: Vec<Arc<Entry<T>>>,
    /// The position at which to continue.
    pub(crate) next: u64,
    /// The position of the next entry to be appended.
    pub(crate) end: u64,
    /// The number of requested positions that are no longer retained.
    pub(crate) missed: u64,
}

impl<T> Chunk<T> {
    pub(crate) fn bytes(&self) -> usize {
        self.entries.iter().map(|entry| entry.bytes).sum()
    }
}
