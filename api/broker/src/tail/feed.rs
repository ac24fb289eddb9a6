//! A feed is the queue of messages for one subscriber, ordered by enqueued time. It is normally filled by the tails,
//! the tasks that follow each partition's log.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use parking_lot::Mutex;
use roost_edge::Refusal;
use roost_model::plain::EventSelection;
use roost_model::{Identity, PartitionId, Timestamp};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};

use crate::filter::Filter;
use crate::message::Message;
use crate::subscription::{Cursors, is_before};

/// Queue size in bytes at which a subscriber switches to reading the log from its own cursor.
const MAX_QUEUED_BYTES: usize = 1 << 20;
/// The bytes that a subscriber may read ahead when the node's budget is used up.
const MIN_READ_AHEAD_BYTES: usize = 32 << 10;

/// A bounded queue. Messages that do not fit stay in the log, and are read again from a cursor in `lagging`.
#[derive(Debug)]
pub(super) struct Feed {
    /// The kept session that the feed belongs to. It needs no permit to fall behind, and continues after a gap.
    pub(super) kept_session: Option<Identity>,
    pub(super) state: Mutex<FeedState>,
    pub(super) arrived: Notify,
    pub(super) drained: Notify,
}

#[derive(Debug, Default)]
pub(super) struct FeedState {
    /// The subscriber's filters, sorted and narrowed to the topics that it may receive.
    pub(super) filters: Arc<[Filter]>,
    /// The waiting messages, sorted by time, and within a partition by offset.
    pub(super) queue: VecDeque<(Timestamp, Arc<Message>)>,
    bytes: usize,
    /// The part of `bytes` that is charged to the node's budget.
    reserved: Option<OwnedSemaphorePermit>,
    /// Whether the last page did not fit into the budget, so that the next one is read only on demand.
    is_over_budget: bool,
    /// Each partition's end offset when the session resumed. A partition stays in `lagging` until it has been read up
    /// to that offset, even if its tail is further back.
    pub(super) backlog_ends: Cursors,
    /// The events before `backlog_ends` that the session can receive. Subscriptions that are added later begin after
    /// those offsets.
    pub(super) backlog_selection: Option<Arc<EventSelection>>,
    /// The partitions that the subscriber reads by itself, each with its next event.
    pub(super) lagging: BTreeMap<PartitionId, u64>,
    /// For each partition, the first event that a tail may add, and a watermark: no unread event is older.
    positions: BTreeMap<PartitionId, (u64, Timestamp)>,
    /// A lower bound of the watermarks in `lagging`. It must be cleared when a partition is added there.
    pub(super) watermark_lower_bound: Option<Timestamp>,
    /// The partition that has to be read before the subscriber can continue.
    pub(super) awaited_partition: Option<PartitionId>,
    /// Why the feed has ended.
    pub(super) failure: Option<Refusal>,
}

impl Feed {
    pub(super) fn new(kept_session: Option<Identity>) -> Self {
        Self {
            kept_session,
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
        if state.lagging.contains_key(&partition) || sequence < state.first_live_sequence(partition)
        {
            return false;
        }
        if state.bytes >= MAX_QUEUED_BYTES {
            state.advance(partition, sequence, message.enqueued_at);
            return state.mark_lagging(partition, sequence);
        }
        if state.queue.is_empty() {
            self.arrived.notify_one();
        }
        state.push(Arc::clone(message));
        false
    }

    /// Switches a partition to catch-up reading. Returns `true` if the feed was not behind before.
    pub(super) fn mark_lagging(&self, partition: PartitionId, sequence: u64) -> bool {
        self.state.lock().mark_lagging(partition, sequence)
    }

    /// Returns the oldest message before `ends`, unless a partition that is behind may have an older one.
    pub(super) fn pop(&self, ends: &[u64]) -> Result<Option<Arc<Message>>, Refusal> {
        let mut state = self.state.lock();
        let Some((_, message)) = state.remove_next(ends) else {
            let slowest = state.lowest_watermark(ends);
            if state.queue.is_empty() {
                state.queue.shrink_to(4);
            }
            state.awaited_partition = slowest.map(|(_, partition)| partition);
            if slowest.is_some() {
                self.drained.notify_one();
            }
            return state.failure.clone().map_or(Ok(None), Err);
        };
        state.release(message.size());
        if !state.lagging.is_empty() && state.has_room() {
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
    /// Queues consecutive messages from a lagging partition. Returns the first message for which `budget` has no room.
    ///
    /// The message that the subscriber waits for always fits, so subscribers that hold the budget cannot block others.
    pub(super) fn push_page<'a>(
        &mut self,
        messages: &'a [Arc<Message>],
        budget: &Arc<Semaphore>,
    ) -> Option<&'a Arc<Message>> {
        self.is_over_budget = false;
        let first = messages.first()?;
        let is_next = self.awaited_partition == Some(first.partition)
            && first.enqueued_at <= self.position(first.partition).1;
        let mut room = if self.reserve(messages.iter().map(|message| message.size()).sum(), budget)
        {
            usize::MAX
        } else if is_next {
            first
                .size()
                .max(MIN_READ_AHEAD_BYTES / self.lagging.len().max(1))
        } else {
            0
        };
        for message in messages {
            let Some(rest) = room.checked_sub(message.size()) else {
                self.is_over_budget = true;
                return Some(message);
            };
            room = rest;
            self.push(Arc::clone(message));
        }
        None
    }

    fn remove_next(&mut self, ends: &[u64]) -> Option<(Timestamp, Arc<Message>)> {
        let oldest = self.queue.front()?.0;
        if ends.is_empty()
            && (self.lagging.is_empty() || Some(oldest) <= self.watermark_lower_bound)
        {
            return self.queue.pop_front();
        }
        let watermark = self.lowest_watermark(ends).map(|(watermark, _)| watermark);
        if ends.is_empty() {
            self.watermark_lower_bound = watermark;
        }
        let index = self
            .queue
            .iter()
            .position(|(_, message)| is_before(ends, message.partition, message.sequence))?;
        if watermark.is_some_and(|watermark| watermark < self.queue[index].0) {
            return None;
        }
        self.queue.remove(index)
    }

    fn reserve(&mut self, bytes: usize, budget: &Arc<Semaphore>) -> bool {
        let Ok(mut permit) = Arc::clone(budget).try_acquire_many_owned(bytes as u32) else {
            return false;
        };
        if let Some(earlier) = self.reserved.take() {
            permit.merge(earlier);
        }
        self.reserved = Some(permit);
        true
    }

    fn release(&mut self, bytes: usize) {
        self.bytes -= bytes;
        if let Some(reserved) = &mut self.reserved
            && reserved.num_permits() > self.bytes
        {
            let excess = reserved.num_permits() - self.bytes;
            drop(reserved.split(excess));
        }
    }

    fn push(&mut self, message: Arc<Message>) {
        let time = self.advance(message.partition, message.sequence + 1, message.enqueued_at);
        self.bytes += message.size();
        if self.queue.back().is_none_or(|(last, _)| *last <= time) {
            self.queue.push_back((time, message));
        } else {
            let index = self.queue.partition_point(|(queued, _)| *queued <= time);
            self.queue.insert(index, (time, message));
        }
    }

    /// Records that a partition has been read up to `next` and `time`. Returns its watermark, which never decreases.
    pub(super) fn advance(
        &mut self,
        partition: PartitionId,
        next: u64,
        time: Timestamp,
    ) -> Timestamp {
        self.awaited_partition
            .take_if(|awaited_partition| *awaited_partition == partition);
        let position = self.positions.entry(partition).or_default();
        *position = (next, position.1.max(time));
        position.1
    }

    /// Returns the partition and offset that the catch-up task should read now, if any.
    pub(super) fn next_read(&self) -> Option<(PartitionId, u64)> {
        let read_ahead = self.lowest_watermark(&[]).filter(|_| self.has_room());
        let partition = self
            .awaited_partition
            .or(read_ahead.map(|(_, partition)| partition))?;
        Some((partition, *self.lagging.get(&partition)?))
    }

    /// Returns the first sequence number that the partition's tail may add to this feed.
    pub(super) fn first_live_sequence(&self, partition: PartitionId) -> u64 {
        self.position(partition).0
    }

    fn position(&self, partition: PartitionId) -> (u64, Timestamp) {
        self.positions.get(&partition).copied().unwrap_or_default()
    }

    /// Returns the lowest watermark among the partitions that are behind and have unread events before `ends`.
    fn lowest_watermark(&self, ends: &[u64]) -> Option<(Timestamp, PartitionId)> {
        let unread = self
            .lagging
            .iter()
            .filter(|(partition, cursor)| is_before(ends, **partition, **cursor));
        unread
            .map(|(partition, _)| (self.position(*partition).1, *partition))
            .min()
    }

    fn has_room(&self) -> bool {
        !self.is_over_budget && self.bytes < MAX_QUEUED_BYTES / 2
    }

    fn mark_lagging(&mut self, partition: PartitionId, sequence: u64) -> bool {
        let was_live = self.lagging.is_empty();
        let cursor = sequence.max(self.first_live_sequence(partition));
        self.lagging.entry(partition).or_insert(cursor);
        self.watermark_lower_bound = None;
        was_live
    }
}

#[cfg(test)]
mod tests {
    use roost_model::plain::Publish;

    use super::*;

    fn message(partition: u16, sequence: u64, time: u64) -> Arc<Message> {
        Arc::new(Message {
            partition: PartitionId(partition),
            sequence,
            enqueued_at: Timestamp(time),
            sender: "sender".parse().unwrap(),
            publish: Publish::default(),
            tags: Vec::new(),
        })
    }

    fn times(feed: &Feed, ends: &[u64]) -> Vec<u64> {
        std::iter::from_fn(|| feed.pop(ends).unwrap())
            .map(|message| message.enqueued_at.0)
            .collect()
    }

    #[test]
    fn a_message_waits_for_older_messages_from_a_lagging_partition() {
        let feed = Feed::new(None);
        feed.mark_lagging(PartitionId(1), 0);
        feed.offer(&message(0, 0, 10));
        feed.offer(&message(0, 1, 30));
        assert!(times(&feed, &[]).is_empty());
        assert_eq!(feed.state.lock().next_read(), Some((PartitionId(1), 0)));

        feed.state.lock().push(message(1, 0, 20));
        assert_eq!(times(&feed, &[]), [10, 20]);
        feed.state.lock().lagging.clear();
        assert_eq!(times(&feed, &[]), [30]);
    }

    #[test]
    fn a_subscriber_advances_while_another_holds_the_read_ahead_budget() {
        let page: Vec<_> = (0..1000).map(|sequence| message(0, sequence, 10)).collect();
        let bytes = page.len() * page[0].size();
        let budget = Arc::new(Semaphore::new(bytes));
        let stalled = Feed::new(None);
        assert!(stalled.state.lock().push_page(&page, &budget).is_none());

        let feed = Feed::new(None);
        feed.mark_lagging(PartitionId(0), 0);
        let push = || {
            feed.state
                .lock()
                .push_page(&page, &budget)
                .map(|omitted| omitted.sequence)
        };
        assert_eq!(push(), Some(0));
        feed.state.lock().advance(PartitionId(0), 0, Timestamp(10));
        assert_eq!(feed.state.lock().next_read(), None);
        assert!(times(&feed, &[]).is_empty());
        assert_eq!(feed.state.lock().next_read(), Some((PartitionId(0), 0)));
        assert!(push().is_some());
        assert_eq!(
            times(&feed, &[]).len(),
            MIN_READ_AHEAD_BYTES / page[0].size()
        );

        assert_eq!(times(&stalled, &[]).len(), page.len());
        assert_eq!(budget.available_permits(), bytes);
    }

    #[test]
    fn a_partition_keeps_its_order_and_a_barrier_holds_back_later_events() {
        let feed = Feed::new(None);
        for (partition, sequence, time) in [(0, 0, 20), (0, 1, 15), (1, 0, 10)] {
            feed.offer(&message(partition, sequence, time));
        }
        assert_eq!(times(&feed, &[2, 0]), [20, 15]);
        assert_eq!(times(&feed, &[]), [10]);
    }
}
