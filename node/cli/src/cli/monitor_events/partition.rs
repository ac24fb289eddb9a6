//! Follows one partition, reconnecting as needed.

use std::time::Duration;

use anyhow::{Context, anyhow};
use futures::StreamExt as _;
use serde_json::Value;
use tokio::sync::mpsc;

use crate::service::{ServiceClient, ServiceError, has_expired, read_events};

/// The delay between reconnection attempts.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Where to begin in a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Start {
    Earliest,
    /// After this sequence number.
    After(u64),
}

/// Follows one partition and resumes after the last event when its stream breaks.
#[derive(Debug)]
pub(super) struct PartitionReader {
    client: ServiceClient,
    partition: u16,
    start: Start,
    events: mpsc::Sender<Value>,
}

/// Why one stream ended.
enum StreamEnd {
    /// A transient failure; reconnecting may help.
    Interrupted,
    /// The channel's receiver was dropped.
    ReceiverClosed,
    Failed(anyhow::Error),
}

impl PartitionReader {
    pub(super) fn new(
        client: ServiceClient,
        partition: u16,
        start: Start,
        events: mpsc::Sender<Value>,
    ) -> Self {
        Self {
            client,
            partition,
            start,
            events,
        }
    }

    /// Reads until a permanent error, and returns it. If the receiver has closed, waits to be dropped.
    pub(super) async fn run(mut self) -> anyhow::Error {
        loop {
            match self.follow().await {
                StreamEnd::Interrupted => tokio::time::sleep(RETRY_INTERVAL).await,
                StreamEnd::ReceiverClosed => std::future::pending().await,
                StreamEnd::Failed(error) => {
                    return error.context(format!("partition {}", self.partition));
                }
            }
        }
    }

    async fn follow(&mut self) -> StreamEnd {
        let number = self.partition.to_string();
        let path = ["messages", "events", "partitions", &number];
        let after;
        let query: &[(&str, &str)] = match self.start {
            Start::Earliest => &[("from", "earliest")],
            Start::After(sequence) => {
                after = sequence.to_string();
                &[("from", "offset"), ("value", &after)]
            }
        };
        let mut events = match self.client.stream(&path, query).await {
            Ok(response) => read_events(response),
            Err(error) if error.is_transient() => return StreamEnd::Interrupted,
            Err(error) => return StreamEnd::Failed(error.into()),
        };
        while let Some(Ok(event)) = events.next().await {
            if let Err(end) = self.deliver(&event.name, &event.data).await {
                return end;
            }
        }
        StreamEnd::Interrupted
    }

    async fn deliver(&mut self, name: &str, data: &str) -> Result<(), StreamEnd> {
        if name == "error" {
            let reason = ServiceError::from_event(data);
            return Err(if reason.is_transient() || has_expired(&reason) {
                StreamEnd::Interrupted
            } else {
                StreamEnd::Failed(reason.into())
            });
        }
        let event: Value = serde_json::from_str(data)
            .context("the hub sent an event that is not JSON")
            .map_err(StreamEnd::Failed)?;
        let sequence = event
            .get("sequenceNumber")
            .and_then(Value::as_u64)
            .ok_or_else(|| {
                StreamEnd::Failed(anyhow!("the hub sent an event without sequence number"))
            })?;
        self.events
            .send(event)
            .await
            .map_err(|_| StreamEnd::ReceiverClosed)?;
        self.start = Start::After(sequence);
        Ok(())
    }
}
