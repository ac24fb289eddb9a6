//! The messages that wait for one subscriber.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use parking_lot::Mutex;
use roost_edge::Refusal;
use roost_model::PartitionId;
use tokio::sync::Notify;

use crate::filter::Filter;
use crate::message::Message;

/// Queue size in bytes at which a subscriber switches to reading the log from its own cursor.
const MAX_QUEUED_BYTES: usize = 1 << 20;

/// A bounded queue. What does not fit stays in the log, and is read again from a cursor in `behind`.
#[derive(Debug)]
pub(super) struct Feed {
    /// A kept `stream` session: it needs no permit to fall behind, and goes on after a gap.
    pub(super) is_durable: bool,
    pub(super) state: Mutex<FeedState>,
    pub(super) arrived: Notify,
    pub(super) drained: Notify,
}

#[derive(Debug, Default)]
pub(super) struct FeedState {
    /// The subscriber's filters within its rights, sorted.
    pub(super) filters: Arc<[Filter]>,
    pub(super) queue: VecDeque<Arc<Message>>,
    bytes: usize,
    /// The partitions that the subscriber reads by itself, each with its next event.
    pub(super) behind: BTreeMap<PartitionId, u64>,
    /// The first event of each partition that a tail may add.
    pub(super) floors: BTreeMap<PartitionId, u64>,
    /// Why the feed has ended.
    pub(super) failure: Option<Refusal>,
}

impl Feed {
    pub(super) fn new(is_durable: bool) -> Self {
        Self {
            is_durable,
            state: Mutex::default(),
            arrived: Notify::new(),
            drained: Notify::new(),
        }
    }

    /// Queues a message once, however many filters match. Returns `true` if the feed has just fallen behind.
    pub(super) fn offer(&self, message: &Arc<Message>) -> bool {
        let mut state = self.state.lock();
        let partition = message.partition;
        let sequence = message.sequence;
        if state.behind.contains_key(&partition) || sequence < state.floor(partition) {
            return false;
        }
        if state.bytes >= MAX_QUEUED_BYTES {
            return state.fall_behind(partition, sequence);
        }
        state.floors.insert(partition, sequence + 1);
        if state.queue.is_empty() {
            self.arrived.notify_one();
        }
        state.push(Arc::clone(message));
        false
    }

    /// Switches a partition to catch-up reading. Returns `true` if the feed was not behind before.
    pub(super) fn fall_behind(&self, partition: PartitionId, sequence: u64) -> bool {
        self.state.lock().fall_behind(partition, sequence)
    }

    pub(super) fn pop(&self) -> Result<Option<Arc<Message>>, Refusal> {
        let mut state = self.state.lock();
        let Some(message) = state.queue.pop_front() else {
            state.queue.shrink_to(4);
            return state.failure.clone().map_or(Ok(None), Err);
        };
        state.bytes -= message.size();
        if !state.behind.is_empty() && state.has_room() {
            self.drained.notify_one();
        }
        Ok(Some(message))
    }

    pub(super) fn fail(&self, failure: Refusal) {
        self.state.lock().failure.get_or_insert(failure);
        self.arrived.notify_one();
        self.drained.notify_one();
    }
}

impl FeedState {
    pub(super) fn push(&mut self, message: Arc<Message>) {
        self.bytes += message.size();
        self.queue.push_back(message);
    }

    pub(super) fn has_room(&self) -> bool {
        self.bytes < MAX_QUEUED_BYTES / 2
    }

    pub(super) fn floor(&self, partition: PartitionId) -> u64 {
        self.floors.get(&partition).copied().unwrap_or_default()
    }

    fn fall_behind(&mut self, partition: PartitionId, sequence: u64) -> bool {
        let was_live = self.behind.is_empty();
        let cursor = sequence.max(self.floor(partition));
        self.behind.entry(partition).or_insert(cursor);
        was_live
    }
}
