//! Parses a reader's position in a partition, and reads pages of events.

use std::fmt::Write as _;
use std::time::Duration;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use roost_actors::client::{EventPage, HubClient, HubError, ReadFrom, StoredEvent};
use roost_model::limits::DEFAULT_CONSUMER_GROUP;
use roost_model::{PartitionId, SequenceNumber, Timestamp};
use serde::Deserialize;

use crate::error::ApiError;
use crate::query::Query;

const DEFAULT_MAX: u64 = 100;
const MAX_EVENTS: u64 = 1000;
const MAX_WAIT_SECONDS: u64 = 60;
/// The characters that are escaped in a query: all but the unreserved ones.
const ESCAPED_IN_QUERY: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~')
    .remove(b'$');

/// The values of the `from` parameter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) enum Start {
    Earliest,
    Latest,
    Offset,
    Sequence,
    Time,
    Checkpoint,
}

/// The validated query of a request for events.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ReadOptions {
    pub(crate) position: Position,
    /// The consumer group, as the client spelled it.
    pub(crate) group: String,
    pub(crate) max: usize,
    pub(crate) wait: Duration,
}

/// The requested start position.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Position {
    Earliest,
    Latest,
    After(SequenceNumber),
    From(SequenceNumber),
    EnqueuedAfter(Timestamp),
    Checkpoint,
}

impl ReadOptions {
    /// Errors: ArgumentInvalid, naming the parameter.
    pub(crate) fn parse(query: &Query) -> Result<Self, ApiError> {
        let start = start(query.get("from")?.unwrap_or("earliest"))?;
        let wait = Duration::from_secs(query.number("wait", 0..=MAX_WAIT_SECONDS, 0)?);
        let max = query.number("max", 1..=MAX_EVENTS, DEFAULT_MAX)?;
        Ok(ReadOptions {
            position: position(start, query.get("value")?)?,
            group: query
                .get("consumerGroup")?
                .unwrap_or(DEFAULT_CONSUMER_GROUP)
                .to_owned(),
            max: usize::try_from(max).unwrap_or(usize::MAX),
            wait,
        })
    }

    /// Returns the path and query that continue from `next` with the same options.
    pub(crate) fn next_page(&self, partition: PartitionId, next: SequenceNumber) -> String {
        let mut link = format!(
            "/messages/events/partitions/{}?from=sequence",
            partition.get()
        );
        let group = utf8_percent_encode(&self.group, ESCAPED_IN_QUERY);
        // Writing to a String can't fail.
        let _ = write!(link, "&value={}&consumerGroup={group}", next.get());
        let _ = write!(link, "&max={}&wait={}", self.max, self.wait.as_secs());
        link
    }
}

/// Resolves the start position, reading the group's checkpoint if needed.
pub(crate) async fn resolve(
    hub: &HubClient,
    partition: PartitionId,
    reading: &ReadOptions,
) -> Result<ReadFrom, ApiError> {
    Ok(match reading.position {
        Position::Earliest => ReadFrom::Earliest,
        Position::Latest => ReadFrom::Latest,
        Position::After(sequence) => ReadFrom::After(sequence),
        Position::From(sequence) => ReadFrom::Sequence(sequence),
        Position::EnqueuedAfter(time) => ReadFrom::EnqueuedAfter(time),
        Position::Checkpoint => match hub.checkpoint(&reading.group, partition).await? {
            Some(checkpoint) => ReadFrom::After(checkpoint.sequence),
            None => ReadFrom::Earliest,
        },
    })
}

/// Reads an up-to-date page of events. If there are none, waits up to `wait` for the first one.
pub(crate) async fn read(
    hub: &HubClient,
    partition: PartitionId,
    from: ReadFrom,
    max: usize,
    wait: Duration,
) -> Result<EventPage, HubError> {
    let page = hub
        .read_events(partition, from, max, Duration::ZERO)
        .await?;
    if !page.events.is_empty() || wait.is_zero() {
        return Ok(page);
    }
    let mut follower = hub.follower(partition, ReadFrom::Sequence(page.next), max);
    follower.next_page(wait).await
}

/// Returns the stored size of the events in bytes.
pub(crate) fn size(events: &[StoredEvent]) -> usize {
    events.iter().map(|event| event.record.raw().len()).sum()
}

fn start(text: &str) -> Result<Start, ApiError> {
    Ok(match text.to_ascii_lowercase().as_str() {
        "earliest" => Start::Earliest,
        "latest" => Start::Latest,
        "offset" => Start::Offset,
        "sequence" => Start::Sequence,
        "time" => Start::Time,
        "checkpoint" => Start::Checkpoint,
        _ => {
            return Err(ApiError::invalid(
                "from must be earliest, latest, offset, sequence, time or checkpoint",
            ));
        }
    })
}

fn position(start: Start, value: Option<&str>) -> Result<Position, ApiError> {
    let needed = || value.ok_or_else(|| ApiError::missing("value is missing"));
    let position = match start {
        Start::Earliest => Position::Earliest,
        Start::Latest => Position::Latest,
        Start::Checkpoint => Position::Checkpoint,
        Start::Offset => return offset(needed()?),
        Start::Sequence => return sequence(needed()?).map(Position::From),
        Start::Time => return time(needed()?).map(Position::EnqueuedAfter),
    };
    match value {
        None => Ok(position),
        Some(_) => Err(ApiError::invalid(
            "value needs from=offset, from=sequence or from=time",
        )),
    }
}

/// Parses an offset: a sequence number, or the Event Hubs markers `-1` and `@latest`.
fn offset(text: &str) -> Result<Position, ApiError> {
    match text {
        "-1" => Ok(Position::Earliest),
        "@latest" => Ok(Position::Latest),
        _ => sequence(text).map(Position::After),
    }
}

fn sequence(text: &str) -> Result<SequenceNumber, ApiError> {
    text.parse::<u64>()
        .map(SequenceNumber)
        .map_err(|_| ApiError::invalid("value must be a whole number"))
}

fn time(text: &str) -> Result<Timestamp, ApiError> {
    match text.parse::<u64>() {
        Ok(milliseconds) => Ok(Timestamp(milliseconds)),
        Err(_) => Timestamp::parse_iso(text).map_err(|_| {
            ApiError::invalid("value must be a time in ISO 8601 or milliseconds since 1970")
        }),
    }
}

#[cfg(test)]
mod tests;
