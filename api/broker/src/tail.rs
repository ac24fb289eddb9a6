//! Tails: one task per partition that reads new events and adds them to the queue (feed) of each matching subscriber on
//! this node.
//!
//! A *barrier* is an up-to-date read of every partition's end offset. A tail reads only applied events, so it is never
//! ahead of a barrier taken later. A subscriber that first adds its filters to the trie and then takes a barrier
//! therefore receives every event from that barrier on.

mod budget;
mod catch_up;
mod feed;
mod subscriber;

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::future::{BoxFuture, try_join_all};
use parking_lot::Mutex;
use roost_actors::{EventFollower, EventPage, HubClient, HubError, ReadFrom};
use roost_edge::Refusal;
use roost_model::{PartitionId, SequenceNumber};
use tokio::time::timeout;

pub(crate) use self::budget::Budget;
use self::feed::Feed;
pub(crate) use self::subscriber::Subscriber;
use crate::loss::deleted_before;
use crate::message::Message;
use crate::subscription::Cursors;
use crate::task;
use crate::trie::Trie;

/// Maximum number of events per read.
const PAGE_EVENTS: usize = 512;
/// The number of events that are dispatched under one lock.
const DISPATCH_EVENTS: usize = 32;
/// How long one read waits for events.
pub(crate) const POLL_TIMEOUT: Duration = Duration::from_secs(5);
/// How long to wait for a leader before reading a partition's end offset from any replica.
const BARRIER_TIMEOUT: Duration = Duration::from_secs(2);

/// The tails and subscribers of one hub.
#[derive(Debug)]
pub(crate) struct Tails {
    client: HubClient,
    budget: Budget,
    state: Mutex<State>,
    barriers_started: AtomicU64,
    /// The latest read barrier and its number. Locked while a barrier is in progress.
    barrier: tokio::sync::Mutex<Option<(u64, Result<Cursors, Refusal>)>>,
}

#[derive(Debug, Default)]
struct State {
    trie: Trie<Arc<Feed>>,
    feeds: BTreeMap<u64, Arc<Feed>>,
    next_feed: u64,
    /// The offset that each running tail reads next.
    positions: BTreeMap<PartitionId, u64>,
}

impl Tails {
    pub(crate) fn new(client: HubClient, budget: Budget) -> Arc<Self> {
        Arc::new(Self {
            client,
            budget,
            state: Mutex::default(),
            barriers_started: AtomicU64::new(0),
            barrier: tokio::sync::Mutex::new(None),
        })
    }

    /// Returns the end offsets of all partitions, as of some moment after this call began. Concurrent callers share one
    /// barrier. If there are subscribers, the tails are running when this returns.
    pub(crate) async fn barrier(self: &Arc<Self>) -> Result<Cursors, Refusal> {
        let started_before = self.barriers_started.load(Ordering::SeqCst);
        let tails = Arc::clone(self);
        task::run(&self.client, async move {
            let mut latest = tails.barrier.lock().await;
            if let Some((number, ends)) = &*latest
                && *number > started_before
            {
                return ends.clone();
            }
            let number = tails.barriers_started.fetch_add(1, Ordering::SeqCst) + 1;
            let ends = tails.start_tails().await;
            *latest = Some((number, ends.clone()));
            ends
        })
        .await
    }

    /// Boxed, so that the crates that await a barrier do not compile the tails.
    fn start_tails(self: &Arc<Self>) -> BoxFuture<'_, Result<Cursors, Refusal>> {
        Box::pin(async move {
            let partitions = self.client.partitions();
            let ends: Vec<_> = partitions
                .map(|partition| end_offset(&self.client, partition))
                .collect();
            let ends = try_join_all(ends).await?;
            let mut state = self.state.lock();
            for (partition, &end) in self.client.partitions().zip(&ends) {
                if let Entry::Vacant(position) = state.positions.entry(partition) {
                    position.insert(end);
                    self.client.spawn(Arc::clone(self).follow(partition, end));
                }
            }
            Ok(ends.into())
        })
    }

    /// Reads a partition for as long as there are subscribers.
    async fn follow(self: Arc<Self>, partition: PartitionId, mut next: u64) {
        let mut follower = follower_from(&self.client, partition, next);
        while self.is_needed(partition) {
            match follower.next_page(POLL_TIMEOUT).await {
                Ok(page) => next = self.dispatch(partition, next, &page),
                Err(error) => {
                    tracing::debug!(%partition, %error, "cannot read events for subscribers");
                }
            }
            tokio::task::yield_now().await;
        }
    }

    fn is_needed(&self, partition: PartitionId) -> bool {
        let mut state = self.state.lock();
        if state.feeds.is_empty() {
            state.positions.remove(&partition);
        }
        !state.feeds.is_empty()
    }

    /// Passes the events of a page to the matching feeds. Returns the tail's new position.
    fn dispatch(self: &Arc<Self>, partition: PartitionId, from: u64, page: &EventPage) -> u64 {
        if !deleted_before(page, from).is_empty() {
            // Each feed finds the gap by itself, and handles it as its session requires.
            for feed in self.state.lock().feeds.values() {
                if feed.mark_lagging(partition, from) {
                    catch_up::start(self, feed);
                }
            }
        }
        let next = page.next.get().max(from);
        if self.skip_if_all_lagging(partition, next) {
            return next;
        }
        for events in page.events.chunks(DISPATCH_EVENTS) {
            let messages = events
                .iter()
                .filter_map(|event| Message::of(partition, event));
            let messages: Vec<_> = messages.collect();
            let mut state = self.state.lock();
            for message in messages {
                self.offer(&state.trie, message);
            }
            if let Some(last) = events.last() {
                state.positions.insert(partition, last.sequence.get() + 1);
            }
        }
        self.state.lock().positions.insert(partition, next);
        next
    }

    /// Advances a tail to `next` if every feed reads the partition by itself. A feed rejoins under the same lock, and
    /// only at the tail's position, so it misses nothing.
    fn skip_if_all_lagging(&self, partition: PartitionId, next: u64) -> bool {
        let mut state = self.state.lock();
        let all_lagging = state
            .feeds
            .values()
            .all(|feed| feed.state.lock().lagging.contains_key(&partition));
        if all_lagging {
            state.positions.insert(partition, next);
        }
        all_lagging
    }

    fn offer(self: &Arc<Self>, trie: &Trie<Arc<Feed>>, message: Message) {
        let mut has_subscriber = false;
        trie.visit(&message.publish.topic, &mut |_| has_subscriber = true);
        if !has_subscriber {
            return;
        }
        let message = Arc::new(message.with_copied_payload());
        trie.visit(&message.publish.topic, &mut |feed| {
            if feed.offer(&message) {
                catch_up::start(self, feed);
            }
        });
    }
}

pub(crate) fn follower_from(
    client: &HubClient,
    partition: PartitionId,
    from: u64,
) -> EventFollower {
    client.follower(
        partition,
        ReadFrom::Sequence(SequenceNumber(from)),
        PAGE_EVENTS,
    )
}

async fn end_offset(client: &HubClient, partition: PartitionId) -> Result<u64, HubError> {
    let info = match timeout(BARRIER_TIMEOUT, client.partition_info(partition)).await {
        Ok(Ok(info)) => info,
        _ => {
            client
                .follow_events(partition, ReadFrom::Earliest, 1, Duration::ZERO)
                .await?
                .info
        }
    };
    Ok(info.next_sequence.get())
}
