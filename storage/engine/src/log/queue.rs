//! The flusher's queue of changes, in the order in which they must reach the disk.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::{Condvar, Mutex, MutexGuard};

use super::group::Group;
use super::tail::Change;
use crate::error::EngineError;

/// Bytes of memory that an operation takes beside its entries.
const OPERATION_OVERHEAD: usize = 128;
/// After this time a further append ends the wait of an [`AppendGroup`], whose owner may be held up.
const GROUPING_TIME: Duration = Duration::from_millis(1);

/// A callback that receives the result of a write. It runs exactly once; see [`GroupLog`](super::GroupLog).
pub type Completion = Box<dyn FnOnce(Result<(), EngineError>) + Send>;

/// One change of a group's log, with its completion.
pub(super) struct Operation {
    pub(super) group: Arc<Group>,
    pub(super) change: Change,
    /// The group's committed marker, when it is newer than the one on disk.
    pub(super) committed: Option<Bytes>,
    pub(super) done: Option<Completion>,
}

/// The write queue, bounded in bytes. Callers block while it is full. An empty queue accepts an operation of any size.
pub(super) struct Queue {
    limit: usize,
    state: Mutex<State>,
    filled: Condvar,
    freed: Condvar,
}

/// While this guard exists, appends do not wake the idle flusher, so that they share its next fsync.
#[must_use]
pub struct AppendGroup(Arc<Queue>);

#[derive(Default)]
struct State {
    pending: VecDeque<Operation>,
    /// Bytes of the queued operations and of those being written.
    bytes: usize,
    closed: bool,
    /// Whether the flusher's thread waits for operations.
    is_flusher_idle: bool,
    /// When the current [`AppendGroup`] began.
    grouping_since: Option<Instant>,
    /// Callbacks that run when the next batch has been written.
    watchers: Vec<Completion>,
}

// === impl Operation ===

impl Operation {
    /// Returns the number of bytes that count against the queue's limit.
    pub(super) fn cost(&self) -> usize {
        OPERATION_OVERHEAD + self.entry_bytes()
    }

    pub(super) fn entry_bytes(&self) -> usize {
        match &self.change {
            Change::Append { entries, .. } => entries.iter().map(Bytes::len).sum(),
            _ => 0,
        }
    }

    pub(super) fn entry_count(&self) -> usize {
        match &self.change {
            Change::Append { entries, .. } => entries.len(),
            _ => 0,
        }
    }

    /// Whether the operation writes anything. Every write is synced, because recovery assumes that only the
    /// last write can be torn.
    pub(super) fn needs_sync(&self) -> bool {
        self.committed.is_some() || !matches!(self.change, Change::Nothing | Change::Refused(_))
    }
}

// === impl AppendGroup ===

impl Drop for AppendGroup {
    fn drop(&mut self) {
        self.0.state.lock().grouping_since = None;
        self.0.filled.notify_one();
    }
}

impl std::fmt::Debug for AppendGroup {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AppendGroup").finish_non_exhaustive()
    }
}

// === impl State ===

impl State {
    fn move_to(&mut self, batch: &mut Vec<Operation>, max_bytes: usize) {
        let mut bytes = 0;
        while bytes < max_bytes {
            let Some(operation) = self.pending.pop_front() else {
                break;
            };
            bytes += operation.cost();
            batch.push(operation);
        }
    }
}

// === impl Queue ===

impl Queue {
    pub(super) fn new(limit: usize) -> Queue {
        Queue {
            limit,
            state: Mutex::default(),
            filled: Condvar::new(),
            freed: Condvar::new(),
        }
    }

    /// Appends an operation, after waiting for room. If the queue is closed, the operation fails immediately.
    pub(super) fn push(&self, operation: Operation) {
        let cost = operation.cost();
        let mut state = self.state.lock();
        while !state.closed && state.bytes > 0 && state.bytes.saturating_add(cost) > self.limit {
            // An `AppendGroup` may have left the flusher asleep.
            self.filled.notify_one();
            self.freed.wait(&mut state);
        }
        if state.closed {
            drop(state);
            if let Some(done) = operation.done {
                done(Err(EngineError::Closed));
            }
            return;
        }
        self.enqueue(state, operation, cost);
    }

    /// Appends an operation even to a full queue; used for the few writes of a shutdown.
    pub(super) fn push_unbounded(&self, operation: Operation) {
        let state = self.state.lock();
        if !state.closed {
            let cost = operation.cost();
            self.enqueue(state, operation, cost);
        }
    }

    fn enqueue(&self, mut state: MutexGuard<'_, State>, operation: Operation, cost: usize) {
        debug_assert!(!state.closed, "the operation would never complete");
        state.bytes += cost;
        let is_recent =
            |since: Instant| state.pending.is_empty() || since.elapsed() < GROUPING_TIME;
        let may_wait = matches!(operation.change, Change::Append { .. })
            && state.grouping_since.is_some_and(is_recent);
        state.pending.push_back(operation);
        drop(state);
        if !may_wait {
            self.filled.notify_one();
        }
    }

    /// Starts a group of appends, unless there is one or the flusher is already at work.
    pub(super) fn group_appends(self: &Arc<Self>) -> Option<AppendGroup> {
        let mut state = self.state.lock();
        if !state.is_flusher_idle || state.grouping_since.is_some() {
            return None;
        }
        state.grouping_since = Some(Instant::now());
        Some(AppendGroup(Arc::clone(self)))
    }

    /// Waits for operations and moves them to `batch`, up to about `max_bytes`. Returns false when the queue is closed
    /// and empty. The operations count against the queue's limit until [`Queue::release`].
    pub(super) fn pop_batch(&self, batch: &mut Vec<Operation>, max_bytes: usize) -> bool {
        let mut state = self.state.lock();
        while state.pending.is_empty() {
            if state.closed {
                return false;
            }
            state.is_flusher_idle = true;
            self.filled.wait(&mut state);
            state.is_flusher_idle = false;
        }
        state.move_to(batch, max_bytes);
        true
    }

    /// Like [`Queue::pop_batch`], without waiting.
    pub(super) fn try_pop_batch(&self, batch: &mut Vec<Operation>, max_bytes: usize) {
        self.state.lock().move_to(batch, max_bytes);
    }

    /// Returns whether no operations are queued.
    pub(super) fn is_empty(&self) -> bool {
        self.state.lock().pending.is_empty()
    }

    /// Closes the queue and discards the queued operations; their completions never run.
    pub(super) fn abandon(&self) {
        self.close();
        let pending = std::mem::take(&mut self.state.lock().pending);
        // Dropped outside of the lock: a completion's destructor may use this queue.
        drop(pending);
    }

    /// Frees the capacity of operations that have been written.
    pub(super) fn release(&self, bytes: usize) {
        let mut state = self.state.lock();
        state.bytes -= bytes;
        let watchers = std::mem::take(&mut state.watchers);
        drop(state);
        self.freed.notify_all();
        watchers.into_iter().for_each(|done| done(Ok(())));
    }

    /// Returns the number of bytes that are queued or being written.
    pub(super) fn bytes(&self) -> usize {
        self.state.lock().bytes
    }

    /// Runs `done` when the next batch has been written, or at once if nothing is queued.
    pub(super) fn after_next_write(&self, done: Completion) {
        let mut state = self.state.lock();
        if state.bytes > 0 {
            return state.watchers.push(done);
        }
        drop(state);
        done(Ok(()));
    }

    /// Refuses further operations. Queued ones are still written.
    pub(super) fn close(&self) {
        self.state.lock().closed = true;
        self.filled.notify_all();
        self.freed.notify_all();
    }
}
