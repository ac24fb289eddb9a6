//! Reads a partition page by page.

use std::sync::Arc;
use std::time::Duration;

use roost_model::plain::EventSelection;
use roost_model::{PartitionId, SequenceNumber};
use tokio::time::{Instant, sleep, sleep_until};

use super::EventPage;
use crate::client::HubClient;
use crate::wire::error::HubError;
use crate::wire::events::{ReadFrom, Selected};

/// The delay before the read that follows a failure.
const FAILURE_DELAY: Duration = Duration::from_millis(250);
/// The delay after a replica has responded early without events, as it does when it stops.
const EMPTY_DELAY: Duration = Duration::from_millis(50);

/// A position in a partition, from which consecutive pages are read at any replica.
#[derive(Debug)]
pub struct EventFollower {
    hub: HubClient,
    partition: PartitionId,
    position: ReadFrom,
    page_events: usize,
    retry_at: Option<Instant>,
    selected: Option<Selected>,
}

impl HubClient {
    /// Returns a follower that starts at `from` and reads up to `page_events` events at a time.
    pub fn follower(
        &self,
        partition: PartitionId,
        from: ReadFrom,
        page_events: usize,
    ) -> EventFollower {
        EventFollower {
            hub: self.clone(),
            partition,
            position: from,
            page_events,
            retry_at: None,
            selected: None,
        }
    }
}

impl EventFollower {
    /// Lets the follower skip the events before `end` that are not in `selection`. A page of that part of the stream can
    /// be empty, and still advance.
    pub fn select(&mut self, selection: Arc<EventSelection>, end: SequenceNumber) {
        self.selected = Some(Selected { selection, end });
    }

    /// Reads the next page, which is empty only if no event arrives within `wait`. Cancel-safe.
    ///
    /// # Errors
    /// Those of [`HubClient::follow_events`]. No event is skipped, and the next call backs off before it reads, so the
    /// caller may retry at once.
    pub async fn next_page(&mut self, wait: Duration) -> Result<EventPage, HubError> {
        if let Some(retry_at) = self.retry_at {
            sleep_until(retry_at).await;
        }
        let result = self.poll_until(Instant::now() + wait).await;
        self.retry_at = result.is_err().then(|| Instant::now() + FAILURE_DELAY);
        result
    }

    async fn poll_until(&mut self, deadline: Instant) -> Result<EventPage, HubError> {
        loop {
            let wait = deadline.saturating_duration_since(Instant::now());
            let (hub, partition, from) = (&self.hub, self.partition, self.position);
            let selected = self
                .selected
                .as_ref()
                .filter(|selected| matches!(from, ReadFrom::Sequence(next) if next < selected.end));
            let page = if selected.is_some() {
                let applied = SequenceNumber(0);
                hub.read_page(partition, from, applied, selected, self.page_events, wait)
                    .await?
            } else {
                hub.follow_events(partition, from, self.page_events, wait)
                    .await?
            };
            self.position = ReadFrom::Sequence(page.next);
            let has_skipped = selected.is_some() && self.position != from;
            if !page.events.is_empty() || has_skipped || deadline <= Instant::now() + EMPTY_DELAY {
                return Ok(page);
            }
            sleep(EMPTY_DELAY).await;
        }
    }
}
