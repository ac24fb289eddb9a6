//! Reads all partitions as one stream, which the node filters.

use anyhow::Context as _;
use roost_admin::monitor::StreamPosition;
use roost_model::ErrorCode;
use serde_json::Value;
use tokio::sync::mpsc;

use super::partition::Start;
use crate::service::{Follower, ServiceError};

pub(super) const PATH: &[&str] = &["messages", "events", "merged"];

/// Forwards events until the node has too many readers of the merged stream. `starts` then holds each partition's resume
/// position.
///
/// # Errors
/// The hub returns a permanent error.
pub(super) async fn follow(
    mut follower: Follower,
    starts: &mut [(u16, Start)],
    events: &mpsc::Sender<Value>,
) -> anyhow::Result<()> {
    let unreadable = "the hub sent an event that is not JSON";
    let mut failure = follower
        .open()
        .await
        .err()
        .filter(|error| needs_fallback(error) || !error.is_transient());
    while failure.is_none() {
        match follower.next().await {
            Ok(event) if event.name == "position" => {
                let position: StreamPosition =
                    serde_json::from_str(&event.data).context(unreadable)?;
                if position.skipped > 0 {
                    eprintln!(
                        "{} not searched",
                        crate::style::count(
                            position.skipped,
                            "event expired before it could be read, or was",
                            "events expired before they could be read, or were"
                        )
                    );
                }
            }
            Ok(event) => {
                events
                    .send(serde_json::from_str(&event.data).context(unreadable)?)
                    .await?
            }
            Err(error) => failure = Some(error),
        }
    }
    if let Some(error) = failure.filter(|error| !needs_fallback(error)) {
        return Err(error.into());
    }
    advance(starts, follower.cursor().unwrap_or_default());
    Ok(())
}

fn needs_fallback(error: &ServiceError) -> bool {
    error.is(ErrorCode::ThrottlingException)
}

/// Encodes the partitions' start positions as a cursor for the merged stream.
pub(super) fn cursor(starts: &[(u16, Start)]) -> String {
    let positions = starts.iter().map(|(partition, start)| match start {
        Start::Earliest => format!("{partition}:0"),
        Start::After(last) => format!("{partition}:{}", last + 1),
    });
    positions.collect::<Vec<_>>().join(",")
}

/// Updates `starts` with the positions in `cursor`.
fn advance(starts: &mut [(u16, Start)], cursor: &str) {
    for (partition, start) in starts {
        let prefix = format!("{partition}:");
        let next = cursor
            .split(',')
            .find_map(|pair| pair.strip_prefix(&prefix)?.parse::<u64>().ok());
        if let Some(last) = next.and_then(|next| next.checked_sub(1)) {
            *start = Start::After(last);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_resume_where_the_merged_stream_stopped() {
        let mut starts = [
            (0, Start::Earliest),
            (1, Start::After(4)),
            (10, Start::Earliest),
        ];
        assert_eq!(cursor(&starts), "0:0,1:5,10:0");
        advance(&mut starts, "0:0,10:8");
        assert_eq!(
            starts,
            [
                (0, Start::Earliest),
                (1, Start::After(4)),
                (10, Start::After(7))
            ]
        );
    }
}
