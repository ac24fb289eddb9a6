//! Counts the acknowledged messages that will never reach a kept session or shared subscription.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use roost_actors::{EventPage, HubClient, Loss, ReadFrom, Recipient};
use roost_edge::Refusal;
use roost_model::document::FormerPartitions;
use roost_model::plain::EventSelection;
use roost_model::{PartitionId, SequenceNumber, Timestamp};
use tokio::time::sleep;

use crate::filter::visit_matching;
use crate::message::Message;
use crate::selection::select;
use crate::subscription::Subscription;

const PAGE_EVENTS: usize = 512;
const PAGE_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// After this many wanted messages in a partition, its remaining events count without being read.
const MAX_COUNTED: u64 = 100_000;

/// Decides whether a message that matches a subscription counts.
type IsWanted<'a> = &'a (dyn Fn(&Message, &Subscription) -> bool + Sync);

/// Why messages are lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Cause {
    Retention,
    Damage,
    SessionExpired,
    MessageExpired,
    TooLarge,
    Refused,
}

impl Cause {
    pub(crate) fn record(self, client: &HubClient, recipient: Recipient<'_>, count: u64) {
        let (cause, reason) = match self {
            Self::Retention => (
                "retention",
                "events were deleted before they were read; the count includes those on other topics",
            ),
            Self::Damage => (
                "damage",
                "damaged events were skipped before they were read",
            ),
            Self::SessionExpired => (
                "session_expired",
                "the session expired while messages waited",
            ),
            Self::MessageExpired => (
                "message_expired",
                "messages expired before they were delivered",
            ),
            Self::TooLarge => (
                "too_large",
                "messages exceed the client's Maximum Packet Size",
            ),
            Self::Refused => (
                "refused",
                "the profile or a limit no longer allows the topics of messages that waited",
            ),
        };
        client.record_loss(Loss {
            recipient,
            cause,
            count,
            reason,
        });
    }
}

/// The events after a reader's cursors.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Unread {
    /// Those that can no longer be read.
    pub(crate) deleted: u64,
    /// The messages of QoS 1 and 2 that match.
    pub(crate) wanted: u64,
}

impl Unread {
    /// Counts the events from `cursors` to the time `until`. The filters of `subscriptions` must be sorted and
    /// distinct. Waits for a partition that is unavailable.
    pub(crate) async fn count(
        client: &HubClient,
        cursors: &[u64],
        until: Timestamp,
        subscriptions: &[Subscription],
        is_wanted: IsWanted<'_>,
    ) -> Self {
        let mut selection = EventSelection::default();
        for subscription in subscriptions {
            select(&mut selection, &subscription.filter, false);
        }
        let scan = Scan {
            client,
            until,
            selection: Arc::new(selection),
            subscriptions,
            is_wanted,
        };
        let mut total = Self::default();
        for (partition, &cursor) in client.partitions().zip(cursors) {
            let unread = loop {
                match scan.count(partition, cursor).await {
                    Err(refusal) if refusal.is_transient() => sleep(RETRY_DELAY).await,
                    counted => break counted.unwrap_or_default(),
                }
            };
            total.deleted += unread.deleted;
            total.wanted += unread.wanted;
        }
        total
    }
}

struct Scan<'a> {
    client: &'a HubClient,
    until: Timestamp,
    selection: Arc<EventSelection>,
    subscriptions: &'a [Subscription],
    is_wanted: IsWanted<'a>,
}

impl Scan<'_> {
    async fn count(&self, partition: PartitionId, mut next: u64) -> Result<Unread, Refusal> {
        let client = self.client;
        let end = client.partition_info(partition).await?.next_sequence;
        let from = ReadFrom::Sequence(SequenceNumber(next));
        let mut follower = client.follower(partition, from, PAGE_EVENTS);
        follower.select(Arc::clone(&self.selection), end);
        let mut unread = Unread::default();
        while next < end.get() {
            if unread.wanted >= MAX_COUNTED {
                unread.wanted += count_events(client, partition, next..end.get()).await;
                break;
            }
            let page = follower.next_page(PAGE_TIMEOUT).await?;
            unread.deleted += count_deleted(client, partition, next, &page).await;
            let in_time = page
                .events
                .partition_point(|event| event.enqueued_at <= self.until);
            let messages = page.events[..in_time].iter();
            let messages = messages.filter_map(|event| Message::of(partition, event));
            unread.wanted += messages.filter(|message| self.wants(message)).count() as u64;
            if in_time < page.events.len() || page.next.get() <= next {
                break;
            }
            next = page.next.get();
            tokio::task::yield_now().await;
        }
        Ok(unread)
    }

    fn wants(&self, message: &Message) -> bool {
        let mut is_wanted = false;
        let mut visit = |subscription: &Subscription| {
            is_wanted |= subscription.started_before_event(message.partition, message.sequence)
                && (self.is_wanted)(message, subscription);
        };
        visit_matching(self.subscriptions, &message.publish.topic, &mut visit);
        is_wanted && message.publish.qos > 0
    }
}

/// Returns the offsets that retention has removed between `from` and the page.
pub(crate) fn deleted_before(page: &EventPage, from: u64) -> Range<u64> {
    // A restore skips offsets that were never used.
    from..page.start().min(page.info.begin_sequence).get()
}

/// Returns the number of events that retention has removed between `cursor` and the page.
pub(crate) async fn count_deleted(
    client: &HubClient,
    partition: PartitionId,
    cursor: u64,
    page: &EventPage,
) -> u64 {
    // The first offset of a partition that a restore has added is unknown.
    if cursor == 0 && client.former_partitions() != FormerPartitions::default() {
        return 0;
    }
    count_events(client, partition, deleted_before(page, cursor)).await
}

/// Returns how many of these offsets were used.
async fn count_events(client: &HubClient, partition: PartitionId, offsets: Range<u64>) -> u64 {
    if offsets.is_empty() {
        return 0;
    }
    let range = SequenceNumber(offsets.start)..SequenceNumber(offsets.end);
    let gaps = Box::pin(client.recorded_gaps(partition)).await;
    gaps.map_or(offsets.end - offsets.start, |gaps| gaps.count_events(range))
}
