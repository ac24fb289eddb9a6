//! Reads a range of the merged stream, page by page.

use std::collections::BTreeMap;
use std::time::Duration;

use roost::clock;
use roost::output::one_line;
use roost_admin::monitor::StreamPosition;
use roost_model::Timestamp;
use serde::Deserialize;
use serde_json::Value;
use tokio::sync::mpsc;

use super::merged::PATH;
use crate::service::{ServiceClient, ServiceError};

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The next sequence number of each partition.
type Positions = BTreeMap<u64, u64>;

/// Where a range ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RangeEnd {
    Never,
    /// After the last event that is stored when reading begins.
    Stored,
    /// Before this time, which may be in the future.
    Before(Timestamp),
}

#[derive(Debug, Deserialize)]
struct Page {
    events: Vec<Value>,
    #[serde(flatten)]
    position: StreamPosition,
}

/// Returns the value of `from` that includes `time`. The merged stream begins after the time that it is given.
pub(super) fn from_parameter(time: Timestamp) -> String {
    time.saturating_sub(Duration::from_millis(1)).to_iso()
}

/// Forwards the events that `query` selects, up to `end`.
pub(super) async fn read(
    client: &ServiceClient,
    query: &[(&str, String)],
    end: RangeEnd,
    events: &mpsc::Sender<Value>,
) -> anyhow::Result<()> {
    let mut query: Vec<_> = query
        .iter()
        .map(|(name, value)| (*name, value.as_str()))
        .collect();
    query.push(("max", "1000"));
    let mut page = get(client, &query).await?;
    let mut ends = None;
    loop {
        if ends.is_none() {
            ends = resolve(client, end).await?;
        }
        for event in std::mem::take(&mut page.events) {
            if is_before(&event, end) {
                events.send(event).await?;
            }
        }
        let position = page.position;
        if position.skipped > 0 {
            eprintln!(
                "{} could be read",
                crate::style::count(
                    position.skipped,
                    "event expired before it",
                    "events expired before they"
                )
            );
        }
        if ends
            .as_ref()
            .is_some_and(|ends| has_reached(&position.cursor, ends))
        {
            return Ok(());
        }
        for source in &position.unavailable {
            eprintln!("waiting for {}", one_line(source));
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
        let wait = if ends.is_some() { "0" } else { "1" };
        let mut next = query.clone();
        next.extend([("cursor", position.cursor.as_str()), ("wait", wait)]);
        page = loop {
            match get(client, &next).await {
                Err(error) if error.is_transient() => tokio::time::sleep(RETRY_INTERVAL).await,
                response => break response?,
            }
        };
    }
}

async fn get(client: &ServiceClient, query: &[(&str, &str)]) -> Result<Page, ServiceError> {
    client.get(PATH, query).await?.json().await
}

/// Returns where the range ends in each partition, once that is known. Reading cannot stop at the first event past the
/// end time, because partitions are merged only roughly by time.
async fn resolve(client: &ServiceClient, end: RangeEnd) -> Result<Option<Positions>, ServiceError> {
    let from = match end {
        RangeEnd::Stored => "latest".to_owned(),
        RangeEnd::Before(time) if time <= clock::after(Duration::ZERO) => from_parameter(time),
        RangeEnd::Before(_) | RangeEnd::Never => return Ok(None),
    };
    let page = get(client, &[("from", from.as_str()), ("max", "1")]).await?;
    Ok(Some(positions(&page.position.cursor)))
}

fn is_before(event: &Value, end: RangeEnd) -> bool {
    let RangeEnd::Before(end) = end else {
        return true;
    };
    let time = event["enqueuedTimeUtc"].as_str().unwrap_or_default();
    Timestamp::parse_iso(time).is_ok_and(|time| time < end)
}

fn has_reached(cursor: &str, ends: &Positions) -> bool {
    positions(cursor)
        .iter()
        .all(|(partition, next)| ends.get(partition).is_none_or(|end| next >= end))
}

fn positions(cursor: &str) -> Positions {
    let pairs = cursor.split(',').filter_map(|pair| pair.split_once(':'));
    pairs
        .filter_map(|(partition, next)| partition.parse::<u64>().ok().zip(next.parse::<u64>().ok()))
        .collect()
}
