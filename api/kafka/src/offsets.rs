//! ListOffsets: the beginning or end of a partition, or the offset at a time, according to the leader.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::join_all;
use kafka_protocol::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use kafka_protocol::messages::{ListOffsetsRequest, ListOffsetsResponse};
use roost_actors::client::{HubClient, ReadFrom};
use roost_model::{PartitionId, Timestamp};
use tokio::sync::Semaphore;

use crate::error::PartitionError;
use crate::session::Session;
use crate::topic::offset_of;

const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
/// Stands for a missing offset or time.
const NONE: i64 = -1;
/// How many searches by time run at once. Each reads an event, which may be large.
const MAX_SEARCHES: usize = 8;

/// An offset and the time of its event.
type Found = Result<(i64, i64), PartitionError>;

pub(crate) async fn respond(session: &Session, request: ListOffsetsRequest) -> ListOffsetsResponse {
    let searches = Semaphore::new(MAX_SEARCHES);
    let mut seen = BTreeSet::new();
    let mut results: Vec<Found> = Vec::new();
    let mut lookups = Vec::new();
    for topic in &request.topics {
        let indexes = topic.partitions.iter().map(|entry| entry.partition_index);
        let partitions =
            session
                .topic()
                .distinct_partitions(topic.name.as_str(), indexes, &mut seen);
        for (entry, partition) in topic.partitions.iter().zip(partitions) {
            if let Ok(partition) = partition {
                lookups.push(find(session.hub(), partition, entry.timestamp, &searches));
            }
            results.push(partition.map(|_| (NONE, NONE)));
        }
    }
    let found = join_all(lookups).await;
    for (result, found) in results
        .iter_mut()
        .filter(|result| result.is_ok())
        .zip(found)
    {
        *result = found;
    }
    session.report_partitions(results.iter().filter_map(|result| result.as_ref().err()));
    let mut results = results.into_iter();
    let topics = request.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().zip(&mut results);
        let partitions = partitions.map(|(entry, found)| describe(entry.partition_index, found));
        ListOffsetsTopicResponse::default()
            .with_name(topic.name.clone())
            .with_partitions(partitions.collect())
    });
    ListOffsetsResponse::default().with_topics(topics.collect())
}

async fn find(hub: &HubClient, partition: PartitionId, time: i64, searches: &Semaphore) -> Found {
    // Before taking a permit, so that partitions without a leader time out together.
    let info = hub.partition_info(partition).await?;
    let from = match time {
        LATEST => return Ok((offset_of(info.next_sequence), NONE)),
        EARLIEST => return Ok((offset_of(info.begin_sequence), NONE)),
        0 => ReadFrom::Earliest,
        1.. => ReadFrom::EnqueuedAfter(Timestamp(time.unsigned_abs() - 1)),
        _ => return Err(PartitionError::Timestamp(time)),
    };
    let _permit = searches.acquire().await;
    let page = hub.read_events(partition, from, 1, Duration::ZERO).await?;
    let first = page.events.first();
    let found = first.map(|event| {
        (
            offset_of(event.sequence),
            event.enqueued_at.as_millis() as i64,
        )
    });
    // A search for a future time can return an event that has just arrived.
    Ok(found.filter(|(_, at)| *at >= time).unwrap_or((NONE, NONE)))
}

fn describe(index: i32, found: Found) -> ListOffsetsPartitionResponse {
    let response = ListOffsetsPartitionResponse::default().with_partition_index(index);
    match found {
        Ok((offset, time)) => response.with_offset(offset).with_timestamp(time),
        Err(error) => response.with_error_code(error.kind().code()),
    }
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::ApiKey;

    use super::*;
    use crate::request::tests::headers;
    use crate::response::encode;

    #[test]
    fn offsets_encode_in_every_offered_version() {
        for header in headers(ApiKey::ListOffsets) {
            for found in [Ok((5, 1000)), Err(PartitionError::Unknown)] {
                assert!(encode(&header, &describe(1, found)).is_ok(), "{header:?}");
            }
        }
    }
}
