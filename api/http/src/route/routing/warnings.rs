//! Warns of saved routes that match none of the recent events, because they read something that those lack.

use std::cmp::Reverse;
use std::time::Duration;

use actix_web::http::header::HeaderValue;
use futures::future::join_all;
use roost_actors::{HubClient, ReadFrom};
use roost_model::routing::{Message, Route, Routing};
use roost_model::{PartitionId, SequenceNumber, Timestamp};
use tokio::time::timeout;

use crate::headers::encode_warnings;

/// The partitions that are read: those with the newest events.
const MAX_PARTITIONS: usize = 8;
/// The events that are read from each.
const MAX_EVENTS: u16 = 32;
/// The changed routes that are examined.
const MAX_ROUTES: usize = 16;
/// A partition that takes longer is left out with a warning, because the routing is saved already.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns the header for the enabled routes that are new or changed, if there is a warning.
pub(super) async fn header(
    hub: &HubClient,
    saved: &Routing,
    before: &Routing,
) -> Option<HeaderValue> {
    let changed = changed_routes(saved, before);
    if changed.is_empty() {
        return None;
    }
    let (recent, unread) = recent_events(hub).await;
    let mut warnings = Vec::from_iter(describe_omissions(changed.len(), unread));
    let examined = changed.iter().take(MAX_ROUTES);
    warnings.extend(examined.filter_map(|route| route.warning(&recent)));
    encode_warnings(&warnings)
}

/// Says what was not checked, given the numbers of changed routes and of partitions that could not be read.
fn describe_omissions(routes: usize, unread: usize) -> Option<String> {
    let omission = if unread > 0 {
        format!(
            "was not checked against all recent events: {unread} of the partitions did not respond"
        )
    } else if routes > MAX_ROUTES {
        format!(
            "only {MAX_ROUTES} of the {routes} changed routes were checked against recent events"
        )
    } else {
        return None;
    };
    Some(format!("the routing is saved, but {omission}"))
}

fn changed_routes<'r>(saved: &'r Routing, before: &Routing) -> Vec<&'r Route> {
    let changed = saved.all_routes().filter(|route| {
        let is_conditional = route.condition.as_ref().is_some_and(|text| text != "true");
        route.is_enabled && is_conditional && !before.all_routes().any(|old| old == *route)
    });
    changed.collect()
}

/// Returns the newest events, and the number of partitions that could not be read.
async fn recent_events(hub: &HubClient) -> (Vec<Message>, usize) {
    let mut lookups = Vec::new();
    for partition in 0..hub.partition_count() {
        lookups.push(stream_end(hub, PartitionId(partition)));
    }
    let ends = join_all(lookups).await;
    let mut unread = ends.iter().filter(|end| end.is_none()).count();
    let mut ends = Vec::from_iter(ends.into_iter().flatten());
    ends.retain(|(time, ..)| time.is_some());
    ends.sort_unstable_by_key(|(time, ..)| Reverse(*time));
    ends.truncate(MAX_PARTITIONS);
    let mut reads = Vec::new();
    for (_, partition, end) in ends {
        reads.push(events_before(hub, partition, end));
    }
    let pages = join_all(reads).await;
    unread += pages.iter().filter(|page| page.is_none()).count();
    (pages.into_iter().flatten().flatten().collect(), unread)
}

/// Returns the time of a partition's last event, if it has one, and its next sequence number.
async fn stream_end(
    hub: &HubClient,
    partition: PartitionId,
) -> Option<(Option<Timestamp>, PartitionId, SequenceNumber)> {
    let lookup = Box::pin(hub.partition_info(partition));
    let info = timeout(READ_TIMEOUT, lookup).await.ok()?.ok()?;
    Some((info.last_enqueued_at, partition, info.next_sequence))
}

async fn events_before(
    hub: &HubClient,
    partition: PartitionId,
    end: SequenceNumber,
) -> Option<Vec<Message>> {
    let lookup = Box::pin(hub.recorded_gaps(partition));
    let gaps = timeout(READ_TIMEOUT, lookup).await.ok()?.ok()?;
    let from = ReadFrom::Sequence(gaps.rewind(end, MAX_EVENTS.into()));
    let read = Box::pin(hub.read_events(partition, from, MAX_EVENTS.into(), Duration::ZERO));
    let page = timeout(READ_TIMEOUT, read).await.ok()?.ok()?;
    let decoders = &hub.context.definitions().decoders;
    let messages = page.events.iter().filter_map(|event| {
        let message = Message::decode(partition, event.sequence, event.enqueued_at, &event.record);
        Some(message.ok()?.with_decoders(&event.record, decoders))
    });
    Some(messages.collect())
}

#[cfg(test)]
mod tests {
    use super::{MAX_ROUTES, describe_omissions};

    #[test]
    fn only_an_incomplete_check_is_reported() {
        assert_eq!(describe_omissions(MAX_ROUTES, 0), None);
        let unread = describe_omissions(1, 2).unwrap();
        assert!(unread.ends_with("2 of the partitions did not respond"));
        let skipped = describe_omissions(MAX_ROUTES + 1, 0).unwrap();
        assert!(skipped.contains("only 16 of the 17 changed routes"));
    }
}
