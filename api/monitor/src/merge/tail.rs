//! A tail buffers the newest entries of a source, so that they are read only once for all readers on this node.

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use roost_model::memory::Buffer;
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, watch};
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

use super::source::{CHUNK_ENTRIES, Chunk, Entry, Source};
use crate::error::MonitorError;

/// How long one read waits for an entry.
const LONG_POLL: Duration = Duration::from_secs(10);
/// Delay between reads, so that a busy source is read in a few large chunks.
const READ_INTERVAL: Duration = Duration::from_millis(100);
/// Backoff after a failed read.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// A chunk of this size was probably truncated, so the next is read at once.
const LARGE_CHUNK_BYTES: usize = 512 << 10;
/// A tail that is this many entries behind jumps to the end. Readers fetch the skipped entries from the source.
const MAX_TAIL_LAG: u64 = 20_000;
/// The maximum number of concurrent reads of entries older than the tails.
const CATCH_UP_READS: usize = 2;

/// The tails of one hub's partitions, or of its feed.
#[derive(Debug)]
pub(crate) struct Tails<S: Source> {
    open: Mutex<HashMap<String, Weak<Tail<S>>>>,
    /// Notified whenever a tail gets new entries or changes state.
    updates: watch::Sender<()>,
    pub(super) catch_up: Semaphore,
    runtime: Handle,
}

/// Keeps reading a source's new entries for as long as any reader holds this tail.
#[derive(Debug)]
pub(super) struct Tail<S: Source> {
    pub(super) source: S,
    pub(super) ring: Arc<Mutex<Ring<S::Item>>>,
    _task: AbortOnDropHandle<()>,
}

/// A ring buffer with all entries from position `first` up to, but excluding, `next`.
#[derive(Debug)]
pub(super) struct Ring<T> {
    entries: VecDeque<Arc<Entry<T>>>,
    bytes: usize,
    pub(super) first: u64,
    pub(super) next: u64,
    /// Why the last read failed.
    pub(super) error: Option<MonitorError>,
}

// === impl Tails ===

impl<S: Source> Tails<S> {
    pub(crate) fn new(runtime: Handle) -> Self {
        Tails {
            open: Mutex::default(),
            updates: watch::Sender::new(()),
            catch_up: Semaphore::new(CATCH_UP_READS),
            runtime,
        }
    }

    pub(super) fn subscribe(&self) -> watch::Receiver<()> {
        self.updates.subscribe()
    }

    /// Returns the shared tail of a source. A new tail starts at `end`, or in the failed state if `end` is an error.
    pub(super) fn open(
        &self,
        source: S,
        end: Result<u64, MonitorError>,
        max_bytes: usize,
    ) -> Arc<Tail<S>> {
        let mut open = self.open.lock();
        if let Some(tail) = open.get(&source.key()).and_then(Weak::upgrade) {
            return tail;
        }
        let mut ring = Ring::at(*end.as_ref().unwrap_or(&0));
        ring.error = end.err();
        let ring = Arc::new(Mutex::new(ring));
        Buffer::LiveReaders.track(&ring, |ring| ring.lock().bytes);
        let task = follow(
            source.clone(),
            Arc::clone(&ring),
            self.updates.clone(),
            max_bytes,
        );
        let tail = Arc::new(Tail {
            source,
            ring,
            _task: AbortOnDropHandle::new(self.runtime.spawn(task)),
        });
        open.insert(tail.source.key(), Arc::downgrade(&tail));
        tail
    }
}

async fn follow<S: Source>(
    source: S,
    ring: Arc<Mutex<Ring<S::Item>>>,
    updates: watch::Sender<()>,
    max_bytes: usize,
) {
    loop {
        let (from, was_failing) = {
            let ring = ring.lock();
            (ring.next, ring.error.is_some())
        };
        let wait = if was_failing {
            Duration::ZERO
        } else {
            LONG_POLL
        };
        let delay = match source.read(from, wait).await {
            Ok(chunk) => {
                let lag = source.distance(chunk.next, chunk.end);
                let is_truncated =
                    chunk.entries.len() >= CHUNK_ENTRIES || chunk.bytes() >= LARGE_CHUNK_BYTES;
                if lag > MAX_TAIL_LAG {
                    *ring.lock() = Ring::at(chunk.end)
                } else {
                    ring.lock().append(chunk, max_bytes)
                }
                if is_truncated && lag > 0 {
                    Duration::ZERO
                } else {
                    READ_INTERVAL
                }
            }
            Err(error) => {
                ring.lock().error = Some(error);
                RETRY_INTERVAL
            }
        };
        updates.send_replace(());
        sleep(delay).await;
    }
}

// === impl Ring ===

impl<T> Ring<T> {
    fn at(position: u64) -> Self {
        Ring {
            entries: VecDeque::new(),
            bytes: 0,
            first: position,
            next: position,
            error: None,
        }
    }

    /// Appends all entries of a chunk, and drops older entries while the total size exceeds `max_bytes`.
    fn append(&mut self, chunk: Chunk<T>, max_bytes: usize) {
        if chunk.missed > 0 {
            *self = Ring::at(
                chunk
                    .entries
                    .first()
                    .map_or(chunk.next, |entry| entry.position),
            );
        }
        self.bytes += chunk.bytes();
        while self.bytes > max_bytes
            && let Some(oldest) = self.entries.pop_front()
        {
            self.bytes -= oldest.bytes;
            self.first = oldest.position + 1;
        }
        self.entries.extend(chunk.entries);
        self.next = chunk.next;
        self.error = None;
    }

    /// Returns the entries at or after `position`, which must not be before `first`.
    pub(super) fn since(&self, position: u64) -> Vec<Arc<Entry<T>>> {
        let start = self
            .entries
            .partition_point(|entry| entry.position < position);
        self.entries.range(start..).cloned().collect()
    }
}
