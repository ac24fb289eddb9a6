//! A connection's handle to its feed, the queue of events that match its subscriptions.

use std::sync::Arc;

use roost_edge::Refusal;
use roost_model::plain::EventSelection;
use roost_model::{Identity, PartitionId};

use super::feed::Feed;
use super::{Tails, catch_up};
use crate::filter::Filter;
use crate::message::Message;
use crate::subscription::Cursors;
use crate::{metrics, task};

/// A subscriber to the tails, the tasks that follow each partition's log. Dropping it unsubscribes.
#[derive(Debug)]
pub(crate) struct Subscriber {
    tails: Arc<Tails>,
    id: u64,
    feed: Arc<Feed>,
}

impl Subscriber {
    /// Creates a subscriber without filters.
    pub(crate) fn new(tails: &Arc<Tails>, kept_session: Option<Identity>) -> Self {
        let feed = Arc::new(Feed::new(kept_session));
        let mut state = tails.state.lock();
        let id = state.next_feed;
        state.next_feed += 1;
        state.feeds.insert(id, Arc::clone(&feed));
        metrics::add_subscribers(1.0);
        Self {
            tails: Arc::clone(tails),
            id,
            feed,
        }
    }

    /// Rewinds to the cursors of a kept session. Call it before setting filters, while the tails are running. Events
    /// before `ends` that are not in `selection` may be skipped.
    pub(crate) fn resume(
        &self,
        cursors: &[u64],
        ends: &Cursors,
        filters: Vec<Filter>,
        selection: EventSelection,
    ) {
        let partitions = (0..).map(PartitionId);
        let was_live = {
            let mut state = self.feed.state.lock();
            let was_live = state.lagging.is_empty();
            state.lagging = partitions.zip(cursors.iter().copied()).collect();
            state.watermark_lower_bound = None;
            state.backlog_ends = Arc::clone(ends);
            state.backlog_selection = Some(Arc::new(selection));
            was_live
        };
        self.set_filters(filters);
        if was_live && !cursors.is_empty() {
            catch_up::start(&self.tails, &self.feed);
        }
    }

    /// Replaces the filters, which must lie within the subscriber's rights.
    pub(crate) fn set_filters(&self, mut filters: Vec<Filter>) {
        filters.sort_unstable();
        filters.dedup();
        let filters: Arc<[Filter]> = filters.into();
        let mut hub = self.tails.state.lock();
        let before = std::mem::replace(&mut self.feed.state.lock().filters, Arc::clone(&filters));
        for removed in before
            .iter()
            .filter(|filter| filters.binary_search(filter).is_err())
        {
            hub.trie.remove(removed, self.id);
        }
        for added in filters
            .iter()
            .filter(|filter| before.binary_search(filter).is_err())
        {
            hub.trie.insert(added, self.id, Arc::clone(&self.feed));
        }
    }

    /// Adds filters, which must lie within the subscriber's rights.
    pub(crate) fn add_filters(&self, mut added: Vec<Filter>) {
        let before = Arc::clone(&self.feed.state.lock().filters);
        added.sort_unstable();
        added.dedup();
        added.retain(|filter| before.binary_search(filter).is_err());
        let mut filters = [&before[..], &added[..]].concat();
        // This sort merges the two sorted runs in linear time.
        filters.sort();
        let filters = filters.into();
        let mut hub = self.tails.state.lock();
        self.feed.state.lock().filters = filters;
        for filter in &added {
            hub.trie.insert(filter, self.id, Arc::clone(&self.feed));
        }
    }

    /// Returns the next message before `ends`, if one is queued. An empty slice sets no limit.
    ///
    /// # Errors
    /// 403002 when the subscriber was too slow. Messages that were already queued are returned first.
    pub(crate) fn pop(&self, ends: &[u64]) -> Result<Option<Arc<Message>>, Refusal> {
        self.feed.pop(ends)
    }

    /// Resolves when [`Self::pop`] may have something new. Cancel-safe.
    pub(crate) async fn arrived(&self) {
        self.feed.arrived.notified().await;
    }

    /// Returns whether [`Self::pop`] waits for a page of the log, after which [`Self::arrived`] resolves.
    pub(crate) fn awaits_page(&self) -> bool {
        self.feed.state.lock().awaited_partition.is_some()
    }

    /// Returns, for each partition, the first event that [`Self::pop`] may still return. Empty until the tails have
    /// been started.
    pub(crate) fn cursors(&self) -> Vec<u64> {
        let hub = self.tails.state.lock();
        let state = self.feed.state.lock();
        let unread = |(partition, tail): (&PartitionId, &u64)| match state.lagging.get(partition) {
            Some(cursor) => *cursor,
            None => state.first_live_sequence(*partition).max(*tail),
        };
        let mut cursors: Vec<u64> = hub.positions.iter().map(unread).collect();
        drop(hub);
        for (_, message) in &state.queue {
            if let Some(cursor) = cursors.get_mut(usize::from(message.partition.get())) {
                *cursor = message.sequence.min(*cursor);
            }
        }
        cursors
    }
}

impl Drop for Subscriber {
    fn drop(&mut self) {
        self.set_filters(Vec::new());
        self.tails.state.lock().feeds.remove(&self.id);
        self.feed.fail(task::stopping());
        metrics::add_subscribers(-1.0);
    }
}
