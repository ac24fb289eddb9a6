//! The budget that all background work on a node shares.
//!
//! ```text
//!  latency of devices' writes ─► controller ─► share ─► batch sizes, delays between steps
//!                                    ▲                               │
//!                                    └─────── cost of each step ◄────┘
//! ```
//!
//! The share determines how much time background work may use. Work runs in steps and is charged after each one, so no
//! permit is held and a step that hangs blocks no other work.

mod controller;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Duration;

use bytes::Bytes;
use futures::{Stream, StreamExt as _};
use parking_lot::Mutex;
use roost_partition::operation::Operation;
use tokio::time::{Instant, sleep, sleep_until};

use self::controller::{Controller, FULL_SHARE, INTERVAL, SERIAL_SHARE, SOURCES, Window};

/// The maximum charge for one step. A longer step has spent most of its time waiting, for example for an election.
const MAX_STEP_COST: Duration = Duration::from_millis(25);
/// The longest delay after a step, however many tasks share the budget.
const MAX_DELAY: Duration = Duration::from_millis(500);
/// Batches shrink by this factor under heavy traffic or a limited budget, because devices wait while one is applied.
const BATCH_DIVISOR: usize = 4;
/// A transfer is charged once it has moved this many bytes, so that small files and keystrokes are not delayed.
const STEP_BYTES: usize = 256 << 10;
/// The assumed cost of moving a byte. A transfer's elapsed time depends on its peer, and says little about its cost.
const NANOS_PER_BYTE: u64 = 8;

/// Slows a node's background work while that work delays devices' writes too much. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct BackgroundBudget(Arc<Inner>);

/// Where the latency of a device's write was measured. Each source has its own baseline.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LatencySource {
    /// At the node that the device is connected to, from sending a frame to the leader's response.
    Edge,
    /// At the leader, from proposing an entry to applying it.
    Leader,
    /// At a follower, from receiving an entry to having synced it.
    Follower,
}

/// Charges the bytes of one transfer to a [`BackgroundBudget`].
#[derive(Debug)]
pub struct TransferMeter {
    budget: BackgroundBudget,
    uncharged_bytes: usize,
}

#[derive(Debug, Default)]
struct Inner {
    samples: [Samples; SOURCES],
    state: Mutex<State>,
}

/// One source's latencies in the current interval.
#[derive(Debug, Default)]
struct Samples {
    count: AtomicU32,
    peak_micros: AtomicU32,
}

#[derive(Debug, Default)]
struct State {
    controller: Controller,
    /// The cost of the steps of the current interval.
    spent: Duration,
    /// The earliest time at which the next step may begin without exceeding the share.
    due: Option<Instant>,
}

// === impl BackgroundBudget ===

impl BackgroundBudget {
    /// Creates a budget that is limited only while latency exceeds `yield_latency`.
    pub(crate) fn new(yield_latency: Duration) -> Self {
        let budget = Self::default();
        budget.0.state.lock().controller = Controller::new(yield_latency);
        budget
    }

    /// Records the latency of a batch of devices' writes. Takes no lock and wakes no task.
    pub fn record_latency(&self, source: LatencySource, latency: Duration) {
        let samples = &self.0.samples[source as usize];
        let micros = u32::try_from(latency.as_micros()).unwrap_or(u32::MAX);
        samples.peak_micros.fetch_max(micros, Relaxed);
        samples.count.fetch_add(1, Relaxed);
    }

    /// Returns how many items the next step should process, from 1 to `limit`.
    pub fn batch_size(&self, limit: usize) -> usize {
        if self.0.state.lock().controller.allows_full_batches() {
            limit
        } else {
            limit.div_ceil(BATCH_DIVISOR)
        }
    }

    /// Charges a step that took `cost`, and waits until the next one may begin: half a second at most.
    pub async fn spend(&self, cost: Duration) {
        if let Some(due) = self.charge(cost) {
            sleep_until(due).await;
        }
    }

    /// Charges bytes copied to restore redundancy. The delay is at most the cost of these bytes, regardless of other
    /// work.
    pub async fn spend_on_repair(&self, bytes: usize) {
        let cost = transfer_cost(bytes);
        if let Some(due) = self.charge(cost) {
            sleep_until(due.min(Instant::now() + cost)).await;
        }
    }

    /// Returns a meter for a new transfer.
    pub fn meter(&self) -> TransferMeter {
        TransferMeter {
            budget: self.clone(),
            uncharged_bytes: 0,
        }
    }

    /// Returns a stream that yields the chunks of `chunks` within the budget.
    pub fn pace<S, E>(&self, chunks: S) -> impl Stream<Item = Result<Bytes, E>> + use<S, E>
    where
        S: Stream<Item = Result<Bytes, E>>,
    {
        let mut meter = self.meter();
        chunks.then(move |chunk| {
            let due = meter.charge(chunk.as_ref().map_or(0, Bytes::len));
            async move {
                if let Some(due) = due {
                    sleep_until(due).await;
                }
                chunk
            }
        })
    }

    /// Returns the current share, in percent. 100 is unlimited.
    pub(crate) fn share(&self) -> u32 {
        self.0.state.lock().controller.share()
    }

    /// Adjusts the share periodically. Never returns.
    pub(crate) async fn regulate(self) {
        loop {
            sleep(INTERVAL).await;
            self.end_interval();
        }
    }

    fn end_interval(&self) {
        let windows = self.0.samples.each_ref().map(|samples| Window {
            count: samples.count.swap(0, Relaxed),
            peak: Duration::from_micros(samples.peak_micros.swap(0, Relaxed).into()),
        });
        let mut state = self.0.state.lock();
        let spent = std::mem::take(&mut state.spent);
        state.controller.update(windows, spent);
    }

    /// Charges a step that has just ended. Returns when the next one may begin, or `None` if it need not wait.
    fn charge(&self, cost: Duration) -> Option<Instant> {
        let cost = cost.min(MAX_STEP_COST);
        let mut state = self.0.state.lock();
        state.spent += cost;
        let share = state.controller.share();
        if share == FULL_SHARE {
            return None;
        }
        let now = Instant::now();
        let started = now.checked_sub(cost).unwrap_or(now);
        let from = state.due.map_or(started, |due| due.max(started));
        let due = (from + cost * SERIAL_SHARE / share).min(now + MAX_DELAY);
        state.due = Some(due);
        (due > now).then_some(due)
    }
}

// === impl TransferMeter ===

impl TransferMeter {
    /// Charges `bytes`, and waits until the transfer may continue: half a second at most.
    pub async fn spend(&mut self, bytes: usize) {
        if let Some(due) = self.charge(bytes) {
            sleep_until(due).await;
        }
    }

    fn charge(&mut self, bytes: usize) -> Option<Instant> {
        self.uncharged_bytes += bytes;
        if self.uncharged_bytes < STEP_BYTES {
            return None;
        }
        let bytes = std::mem::take(&mut self.uncharged_bytes);
        self.budget.charge(transfer_cost(bytes))
    }
}

/// Returns whether a device waits for one of an entry's operations.
pub(crate) fn has_device_write(operations: &[Operation]) -> bool {
    operations.iter().any(|operation| {
        matches!(
            operation,
            Operation::AppendEvents(_)
                | Operation::ReportTwin(_)
                | Operation::Attach(_)
                | Operation::Connect(_)
        )
    })
}

fn transfer_cost(bytes: usize) -> Duration {
    Duration::from_nanos(bytes as u64 * NANOS_PER_BYTE)
}
