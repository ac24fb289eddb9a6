//! One reader's progress in one source. The reader takes recent entries from the source's tail, a buffer that all
//! readers share, and older entries from the source itself.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};

use super::source::{CHUNK_ENTRIES, Chunk, Entry, Search, Source};
use super::tail::Tail;
use crate::error::MonitorError;

/// Timeout for a catch-up read, which fetches entries older than the tail.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for a search for the newest entries. A search takes this long only if it must scan entries that are not
/// indexed.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(5);
/// Backoff after a failed catch-up read.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// A rate-limited reader skips to the tail when it is more than this many entries behind.
pub(crate) const MAX_RATE_LIMITED_LAG: u64 = 2000;

/// Decides which entries a reader gets.
pub(crate) type Filter<T> = dyn Fn(&Entry<T>) -> bool + Send + Sync;

/// The matching entries of one source that wait to be merged.
#[derive(Debug)]
pub(super) struct Input<S: Source> {
    pub(super) key: String,
    /// This reader's handle to the source, with its search criteria. The tail's handle is shared by all readers.
    source: S,
    pub(super) tail: Arc<Tail<S>>,
    pub(super) buffer: VecDeque<Arc<Entry<S::Item>>>,
    pub(super) buffered_bytes: usize,
    /// Everything before this position was compared with the filter, or counted as skipped.
    pub(super) scanned: u64,
    /// The last known end position of the source.
    end: u64,
    /// Why the source cannot be read at the moment.
    pub(super) error: Option<MonitorError>,
    retry_at: Instant,
    /// Whether the distance to the tail is known. A source that could not be read at the start does not know its gaps.
    knows_lag: bool,
}

impl<S: Source> Input<S> {
    pub(super) fn new(
        source: S,
        tail: Arc<Tail<S>>,
        position: u64,
        end: Result<u64, MonitorError>,
    ) -> Self {
        let (end, error, delay) = match end {
            Ok(end) => (end, None, Duration::ZERO),
            Err(error) => (0, Some(error), RETRY_INTERVAL),
        };
        Input {
            key: source.key(),
            source,
            tail,
            buffer: VecDeque::new(),
            buffered_bytes: 0,
            scanned: position,
            end,
            knows_lag: error.is_none(),
            error,
            retry_at: Instant::now() + delay,
        }
    }

    /// Returns the position at which to resume after the entries popped so far.
    pub(super) fn position(&self) -> u64 {
        self.buffer
            .front()
            .map_or(self.scanned, |entry| entry.position)
    }

    /// Returns whether the source is readable and has unscanned entries.
    pub(super) fn is_behind(&self) -> bool {
        self.scanned < self.end && self.error.is_none()
    }

    pub(super) fn pop(&mut self) -> Option<Arc<Entry<S::Item>>> {
        let entry = self.buffer.pop_front()?;
        self.buffered_bytes -= entry.bytes;
        Some(entry)
    }

    /// Buffers more entries from the tail, or from the source if the tail has dropped them. Returns the number skipped.
    pub(super) async fn fill(
        &mut self,
        filter: &Filter<S::Item>,
        may_skip: bool,
        catch_up: &Semaphore,
    ) -> u64 {
        let (first, tail_error) = {
            let ring = self.tail.ring.lock();
            self.end = self.end.max(ring.next);
            (ring.first, ring.error.clone())
        };
        let mut skipped = 0;
        let lag = self.source.distance(self.scanned, first);
        if may_skip && self.knows_lag && lag > MAX_RATE_LIMITED_LAG {
            skipped = lag;
            self.scanned = first;
        }
        if let Some((entries, next)) = self.read_tail() {
            self.knows_lag |= !entries.is_empty();
            self.accept(entries, next, filter);
            self.error = tail_error;
        } else if tail_error.is_some() {
            self.error = tail_error;
        } else if Instant::now() >= self.retry_at
            && let Some(chunk) = self.read_source(self.scanned, catch_up).await
        {
            skipped += self
                .source
                .distance(self.scanned, self.scanned + chunk.missed);
            self.accept(chunk.entries, chunk.next, filter);
        }
        skipped
    }

    /// Fills the empty buffer with the last `count` matches before the current position. Scans backwards until it
    /// reaches `floor` or has read about `max_bytes`. `floor` does not apply to a source with an index.
    ///
    /// Returns the number of entries that a search left unexamined because it failed, or ran out of time or bytes.
    pub(super) async fn load_last(
        &mut self,
        count: usize,
        (floor, mut max_bytes): (u64, usize),
        filter: &Filter<S::Item>,
        catch_up: &Semaphore,
    ) -> u64 {
        let mut before = self.scanned;
        let mut oldest = floor;
        let deadline = Instant::now() + SEARCH_TIMEOUT;
        let mut limit = count;
        while let Some(search) = self.source.search(0..before, true, limit) {
            let Some(chunk) = self.run_read(search, catch_up).await else {
                return self.source.distance(oldest, before);
            };
            before = chunk.next;
            // The range begins at 0, so the count of dropped entries (`missed`) equals the position of the oldest
            // retained entry.
            oldest = chunk.missed;
            max_bytes = max_bytes.saturating_sub(chunk.bytes());
            self.prepend(
                chunk.entries.into_iter().filter(|entry| filter(entry)),
                count,
            );
            if before == 0 || self.buffer.len() >= count {
                return 0;
            }
            if max_bytes == 0 || Instant::now() >= deadline {
                return self.source.distance(oldest, before);
            }
            limit = CHUNK_ENTRIES;
        }
        while before > floor && self.buffer.len() < count && max_bytes > 0 {
            let start = self.source.rewind(before, CHUNK_ENTRIES as u64).max(floor);
            let mut from = start;
            let mut found = Vec::new();
            while from < before {
                let chunk = self.read_source(from, catch_up).await;
                let Some(chunk) = chunk.filter(|chunk| chunk.next > from) else {
                    return 0;
                };
                from = chunk.next;
                max_bytes = max_bytes.saturating_sub(chunk.bytes());
                let entries = chunk.entries.into_iter();
                found.extend(entries.filter(|entry| entry.position < before && filter(entry)));
            }
            self.prepend(found.into_iter().rev(), count);
            before = start;
        }
        0
    }

    /// Buffers older entries, given newest first, until the buffer holds `count` entries.
    fn prepend(&mut self, entries: impl Iterator<Item = Arc<Entry<S::Item>>>, count: usize) {
        for entry in entries.take(count - self.buffer.len()) {
            self.buffered_bytes += entry.bytes;
            self.buffer.push_front(entry);
        }
    }

    fn read_tail(&self) -> Option<(Entries<S>, u64)> {
        let ring = self.tail.ring.lock();
        (self.scanned >= ring.first).then(|| (ring.since(self.scanned), ring.next))
    }

    async fn read_source(&mut self, from: u64, catch_up: &Semaphore) -> Option<Chunk<S::Item>> {
        let source = self.source.clone();
        let read: Search<S::Item> = match source.search(from..self.end, false, CHUNK_ENTRIES) {
            Some(search) => search,
            None => Box::pin(async move { source.read(from, Duration::ZERO).await }),
        };
        self.run_read(read, catch_up).await
    }

    async fn run_read(
        &mut self,
        read: Search<S::Item>,
        catch_up: &Semaphore,
    ) -> Option<Chunk<S::Item>> {
        let _permit = catch_up.acquire().await.ok()?;
        let read = timeout(CATCH_UP_TIMEOUT, read).await;
        let read = read.unwrap_or_else(|_| Err(MonitorError::unavailable("the read timed out")));
        self.error = read.as_ref().err().cloned();
        if self.error.is_some() {
            self.retry_at = Instant::now() + RETRY_INTERVAL;
        }
        read.ok()
    }

    fn accept(&mut self, entries: Entries<S>, next: u64, filter: &Filter<S::Item>) {
        for entry in entries.into_iter().filter(|entry| filter(entry)) {
            self.buffered_bytes += entry.bytes;
            self.buffer.push_back(entry);
        }
        self.scanned = self.scanned.max(next);
    }
}

type Entries<S> = Vec<Arc<Entry<<S as Source>::Item>>>;
