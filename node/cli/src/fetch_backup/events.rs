//! Copies a partition's events. Those that the destination has are reused if they are of the hub's history.

use std::ops::Range;

use reqwest::Response;
use roost::backup::page::{self, Fingerprint};
use roost::backup::{Kind, PartialBackup};
use roost_model::{PartitionId, SequenceNumber};
use tokio::time::sleep;

use super::{Chunks, Fetch, RETRY_DELAY};
use crate::service::{ServiceClient, ServiceError};

/// A comparison that fails this often counts as a difference: a hub with another history fails the request if none of
/// its batches begins where the page does.
const COMPARISON_ATTEMPTS: u32 = 3;

impl Fetch<'_> {
    pub(super) async fn copy_events(&mut self, id: PartitionId) -> anyhow::Result<()> {
        if let Some(mut partial) = self.destination.partial.take() {
            // The rate limits only reads from the hub.
            let rate = self.rate.take();
            self.copy_from_partial(id, &mut partial).await?;
            (self.rate, self.destination.partial) = (rate, Some(partial));
        }
        let shares_previous_base = self.shares_previous_base(id).await?;
        let mut missing = self.contents.partition(id)?.missing_events();
        while !missing.is_empty() {
            self.events = missing.clone();
            if let Some(ranges) = &mut self.destination.ranges {
                if let Some(range) = ranges.take_candidate(id, &missing) {
                    let is_compared = shares_previous_base && ranges.is_in_previous_base(range);
                    if let Some(last) = ranges.fingerprint(range).await?
                        && (is_compared || has_page(self.client, id, &last).await)
                    {
                        ranges.reuse(range);
                        let end = SequenceNumber(range.end);
                        self.contents
                            .partition(id)?
                            .read_events(page::placeholder(missing.start..end))?;
                        missing.start = end;
                    }
                    continue;
                }
                let next = ranges.next_start(id, missing.start);
                self.events.end = next.unwrap_or(missing.end).min(missing.end);
            }
            self.part(Kind::Events, id).await?;
            if let Some(ranges) = &mut self.destination.ranges {
                ranges.flush().await?;
            }
            // The response ends early if retention has deleted the rest.
            let received = self.contents.partition(id)?.missing_events().start;
            missing.start = received.max(self.events.end);
        }
        Ok(())
    }

    /// Returns whether the hub continues the history of the archive's previous base. That saves comparing each range.
    async fn shares_previous_base(&self, id: PartitionId) -> anyhow::Result<bool> {
        if let Some(ranges) = &self.destination.ranges
            && let Some(range) = ranges.last_of_previous_base(id)
            && let Some(last) = ranges.fingerprint(range).await?
        {
            return Ok(has_page(self.client, id, &last).await);
        }
        Ok(false)
    }

    async fn copy_from_partial(
        &mut self,
        id: PartitionId,
        partial: &mut PartialBackup,
    ) -> anyhow::Result<()> {
        let mut missing = self.contents.partition(id)?.missing_events();
        let Some(last) = partial.fingerprint(id) else {
            return Ok(());
        };
        if last.end > missing.end.get() || !has_page(self.client, id, &last).await {
            self.bar.note(&format!(
                "partition {id} starts over: its saved events do not match the hub's"
            ));
            return Ok(());
        }
        while missing.start.get() < last.end
            && let Some(saved) = partial.next_page(id).await
        {
            let saved = page::trim(&saved, missing.start);
            if saved.is_empty() {
                continue;
            }
            let events = page::events(&saved)?;
            if events.start != missing.start {
                break;
            }
            self.store(Kind::Events, id, saved).await?;
            missing.start = events.end;
        }
        Ok(())
    }
}

/// Requests pages of events as they are stored.
pub(super) async fn request(
    client: &ServiceClient,
    id: PartitionId,
    events: Range<SequenceNumber>,
) -> Result<Response, ServiceError> {
    let (number, from, to) = (
        id.to_string(),
        events.start.to_string(),
        events.end.to_string(),
    );
    let query = [("from", from.as_str()), ("to", &to), ("packs", "true")];
    client
        .download(
            &["admin", "backup", "partitions", &number, "events"],
            &query,
        )
        .await
}

/// Returns whether the hub has exactly the events of a stored page.
async fn has_page(client: &ServiceClient, id: PartitionId, stored: &Fingerprint) -> bool {
    for _ in 0..COMPARISON_ATTEMPTS {
        if let Ok(page) = Box::pin(fetch_page(client, id, stored)).await {
            return stored.matches(&page.into());
        }
        sleep(RETRY_DELAY).await;
    }
    false
}

async fn fetch_page(
    client: &ServiceClient,
    id: PartitionId,
    stored: &Fingerprint,
) -> anyhow::Result<Vec<u8>> {
    let events = SequenceNumber(stored.start)..SequenceNumber(stored.end);
    let mut chunks = Chunks::open(request(client, id, events)).await?;
    let mut page = Vec::new();
    while page.len() <= 2 * stored.bytes
        && let Some(chunk) = chunks.next().await?
    {
        page.extend_from_slice(&chunk);
    }
    Ok(page)
}
