//! Reads the log for a subscriber that has fallen behind, until it can receive new events from [`Tails`] again.
//! The partition that is furthest behind in time is read first. A resumed session's backlog is read through the index
//! of events, which skips most of those that cannot match.

use std::sync::Arc;
use std::time::Duration;

use roost_actors::{EventPage, Recipient};
use roost_edge::Refusal;
use roost_model::pool::PoolPermit;
use roost_model::{ErrorCode, PartitionId, SequenceNumber, Timestamp};
use tokio::time::sleep;

use super::feed::Feed;
use super::{Tails, follower_from};
use crate::filter::any_matches;
use crate::loss::{Cause, count_deleted};
use crate::message::Message;
use crate::metrics;

/// Starts the catch-up task for a feed (a subscriber's queue) that has just fallen behind. The task ends when no
/// partition is behind.
pub(super) fn start(tails: &Arc<Tails>, feed: &Arc<Feed>) {
    let permit = if feed.kept_session.is_some() {
        None
    } else {
        match tails
            .budget
            .subscribers
            .try_acquire(tails.client.cluster_hub().id(), 1)
        {
            Some(permit) => Some(permit),
            None => {
                return feed.fail(too_slow("too many slow subscribers on this node"));
            }
        }
    };
    let reader = Arc::clone(tails);
    let feed = Arc::clone(feed);
    tails.client.spawn(async move {
        metrics::add_lagging(1.0);
        catch_up(&reader, &feed).await;
        metrics::add_lagging(-1.0);
        drop(permit);
    });
}

async fn catch_up(tails: &Tails, feed: &Feed) {
    while let Some((partition, cursor)) = wait_for_demand(feed).await {
        let Some((page, permit)) = read_page(tails, feed, partition, cursor).await else {
            return;
        };
        let deleted = count_deleted(&tails.client, partition, cursor, &page).await;
        if let Some(identity) = &feed.kept_session {
            Cause::Retention.record(&tails.client, Recipient::Session(identity), deleted);
        } else if deleted > 0 {
            return feed.fail(too_slow("events expired before they were delivered"));
        }
        if append(tails, feed, partition, cursor, &page) {
            return;
        }
        let has_advanced = page.next.get() > cursor;
        drop((page, permit));
        if !has_advanced && feed.state.lock().lagging.contains_key(&partition) {
            // The replica that answered has not yet applied the events that the subscriber still needs.
            sleep(Duration::from_millis(5)).await;
        }
        tokio::task::yield_now().await;
    }
}

/// Reads a page, and returns it with the permit that covers its memory. Returns `None` when the feed has ended.
async fn read_page(
    tails: &Tails,
    feed: &Feed,
    partition: PartitionId,
    cursor: u64,
) -> Option<(EventPage, PoolPermit)> {
    let mut follower = follower_from(&tails.client, partition, cursor);
    {
        let state = feed.state.lock();
        let end = state.backlog_ends.get(usize::from(partition.get()));
        if let Some((selection, end)) = state.backlog_selection.clone().zip(end) {
            follower.select(selection, SequenceNumber(*end));
        }
    }
    loop {
        let permit = tails
            .budget
            .reads
            .acquire(tails.client.cluster_hub().id())
            .await;
        if feed.state.lock().failure.is_some() {
            return None;
        }
        match follower.next_page(Duration::ZERO).await {
            Ok(page) => {
                metrics::read_to_catch_up(tails.client.cluster_hub().label(), page.events.len());
                return Some((page, permit));
            }
            Err(error) => {
                tracing::debug!(%partition, %error, "cannot read events for a subscriber");
            }
        }
    }
}

/// Waits until the feed needs a page. Returns `None` when the feed has ended.
async fn wait_for_demand(feed: &Feed) -> Option<(PartitionId, u64)> {
    loop {
        {
            let state = feed.state.lock();
            if state.failure.is_some() {
                return None;
            }
            if let Some(next) = state.next_read() {
                return Some(next);
            }
        }
        feed.drained.notified().await;
    }
}

/// Adds the matching events of a page to the feed. Returns `true` if the feed has caught up in all partitions.
fn append(
    tails: &Tails,
    feed: &Feed,
    partition: PartitionId,
    cursor: u64,
    page: &EventPage,
) -> bool {
    let filters = Arc::clone(&feed.state.lock().filters);
    let messages = page
        .events
        .iter()
        .filter_map(|event| Message::of(partition, event));
    let matching = messages.filter(|message| any_matches(&filters[..], &message.publish.topic));
    let matching: Vec<_> = matching
        .map(|message| Arc::new(message.with_copied_payload()))
        .collect();
    let last_at = page
        .events
        .last()
        .map_or(Timestamp(0), |event| event.enqueued_at);

    let hub = tails.state.lock();
    let mut state = feed.state.lock();
    let (next, time) = match state.push_page(&matching, &tails.budget.bytes) {
        Some(omitted) => (omitted.sequence, omitted.enqueued_at),
        None => (page.next.get().max(cursor), last_at),
    };
    let end = state
        .backlog_ends
        .get(usize::from(partition.get()))
        .copied();
    state.advance(partition, next, time);
    feed.arrived.notify_one();
    let tail = hub.positions.get(&partition);
    if tail.is_some_and(|tail| *tail <= next) && end.is_none_or(|end| end <= next) {
        state.lagging.remove(&partition);
    } else {
        state.lagging.insert(partition, next);
    }
    if state.lagging.is_empty() {
        state.backlog_selection = None;
    }
    state.lagging.is_empty()
}

fn too_slow(cause: &str) -> Refusal {
    let reason = format!("the subscriber reads too slowly: {cause}");
    Refusal::new(ErrorCode::IotHubQuotaExceeded, reason)
}
