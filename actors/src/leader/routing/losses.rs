//! Counts the messages that will never reach an endpoint.

use std::ops::Range;
use std::sync::Arc;

use roost_model::SequenceNumber;
use roost_model::routing::{Failure, HubRouting, RouteWorkerId};
use roost_partition::DeleteRouteWorker;
use tokio::time::sleep;

use super::rules::{END, RouteHistory};
use super::worker::{LogKind, RouteWorker};
use super::{TICK_INTERVAL, count_events, pages, read};
use crate::leader::Leadership;
use crate::node::loss::{Loss, Recipient};

/// Why a route worker cannot read events.
#[derive(Debug, Clone, Copy)]
pub(super) enum Cause {
    Retention,
    Damage,
}

impl RouteWorker {
    /// Advances the cursor to `begin` if retention has removed events that were not yet routed.
    pub(super) fn skip_lost(&mut self, begin: SequenceNumber) {
        let lost = count_events(&self.leadership, self.cursor()..begin);
        self.damaged.retain(|_, end| *end > begin);
        if self.cursor() < begin {
            // The file for a sealed range may already exist in full; a partial one must not overwrite it.
            self.update(|record| (record.next, record.seal) = (begin, None));
            self.record_loss(Cause::Retention, lost);
        }
    }

    /// Notes numbers within the stream that have no event. They count as lost once the cursor passes them.
    pub(super) fn note_missing(&mut self, missing: Range<SequenceNumber>) {
        if !missing.is_empty() && missing.end > self.cursor() {
            self.damaged.insert(missing.start, missing.end);
        }
    }

    /// Counts the missing events in `passed`.
    pub(super) fn count_damaged(&mut self, passed: Range<SequenceNumber>) {
        let mut counted_to = passed.start;
        let mut lost = 0;
        for (&start, &end) in self.damaged.range(..passed.end) {
            let end = end.min(passed.end);
            lost += count_events(&self.leadership, start.max(counted_to)..end);
            counted_to = counted_to.max(end);
        }
        self.damaged.retain(|_, end| *end > passed.end);
        self.record_loss(Cause::Damage, lost);
    }

    fn record_loss(&mut self, cause: Cause, count: u64) {
        if count == 0 {
            return;
        }
        let (cause, reason) = match cause {
            Cause::Retention => (
                "retention",
                "retention deleted events before they were routed to the endpoint",
            ),
            Cause::Damage => (
                "damage",
                "damaged events were skipped before they were routed to the endpoint",
            ),
        };
        let now = self.leadership.now();
        self.update(|record| record.note_lost(count, now));
        self.metrics.lost.increment(count);
        let recipient = Recipient::Endpoint(&self.destination.endpoint.name);
        self.leadership.context.record_loss(Loss {
            recipient,
            cause,
            count,
            reason,
        });
        if self.may_log(LogKind::Lost) {
            tracing::error!(lost = count, "{reason}");
        }
    }
}

/// Deletes a worker that `routing` no longer has, and counts the messages that it leaves undelivered.
pub(super) async fn retire(
    leadership: Leadership,
    id: RouteWorkerId,
    cursor: SequenceNumber,
    routing: Arc<HubRouting>,
) {
    let abandoned = loop {
        if let Ok(abandoned) = count_abandoned(&leadership, id, cursor, &routing).await
            && leadership.propose(DeleteRouteWorker(id)).await.is_ok()
        {
            break abandoned;
        }
        sleep(TICK_INTERVAL).await;
    };
    if let Some((endpoint, count)) = abandoned {
        leadership.context.record_loss(Loss {
            recipient: Recipient::Endpoint(&endpoint),
            cause: "discarded",
            count,
            reason: "the endpoint was deleted, or replayed from a later time, while messages were waiting",
        });
    }
}

/// Returns a former worker's endpoint, and the number of its messages that precede the start of its successor.
async fn count_abandoned(
    leadership: &Leadership,
    id: RouteWorkerId,
    mut cursor: SequenceNumber,
    routing: &HubRouting,
) -> Result<Option<(String, u64)>, Failure> {
    let Some(mut history) = RouteHistory::open(leadership, id, "").await? else {
        return Ok(None);
    };
    let mut workers = routing.routed_endpoints(leadership.level());
    let successor = workers.find(|(.., it)| it.name.eq_ignore_ascii_case(&history.endpoint));
    let readings = successor.map_or(&[][..], |(.., it)| &it.readings.0);
    let end = match successor {
        Some((start, ..)) => {
            read(leadership, move |it| it.sequence_at_or_after(start.from)).await?
        }
        None => leadership.reader().bounds().next,
    };
    let mut count = 0;
    while cursor < end {
        let rules = history.rules_at(leadership, cursor).await?;
        if !rules.is_routed {
            cursor = rules.events.end;
            continue;
        }
        let range = cursor..end.min(rules.events.end);
        let page = pages::select(leadership, (&rules, readings), range, END).await?;
        let missing = page.missing.into_iter().chain([cursor..page.covers.start]);
        count += missing
            .map(|range| count_events(leadership, range))
            .sum::<u64>();
        count += page.messages.len() as u64;
        cursor = page.covers.end;
    }
    Ok(Some((history.endpoint, count)))
}
