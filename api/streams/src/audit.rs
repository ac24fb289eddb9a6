//! Records the start and end of a stream: a line in the audit log, and an event if the hub has stream events enabled.

use std::time::Duration;

use roost_actors::HubClient;
use roost_model::Generation;
use roost_model::device_stream::{StreamEnd, StreamSummary};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use crate::message::End;
use crate::metrics;

/// How long to wait for a stream's final event to be stored, so that a stopping node does not lose it.
const EVENT_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) struct Audit {
    hub: HubClient,
    /// The hub's label, cached because it is unavailable once the hub is deleted.
    label: String,
    generation: Generation,
    started_at: Instant,
    /// The task that stores the latest event.
    store_task: Option<JoinHandle<()>>,
}

impl Audit {
    pub(crate) fn new(hub: HubClient, generation: Generation) -> Audit {
        Audit {
            label: hub.cluster_hub().label(),
            hub,
            generation,
            started_at: Instant::now(),
            store_task: None,
        }
    }

    /// Records that both ends are connected.
    pub(crate) fn opened(&mut self, stream: StreamSummary) {
        self.record("device stream opened", stream);
    }

    pub(crate) async fn ended(mut self, mut stream: StreamSummary, end: &End) {
        metrics::ended(self.label.clone(), end.cause);
        stream.end = Some(StreamEnd {
            cause: end.cause.name().to_owned(),
            reason: end.reason.clone(),
            duration_ms: self.started_at.elapsed().as_millis() as u64,
        });
        self.record("device stream closed", stream);
        if let Some(store_task) = self.store_task {
            let _ = tokio::time::timeout(EVENT_TIMEOUT, store_task).await;
        }
    }

    fn record(&mut self, action: &str, stream: StreamSummary) {
        let end = stream.end.as_ref();
        tracing::info!(
            target: "audit",
            name = %stream.target,
            stream = %stream.id,
            stream_name = stream.name,
            by = caller(&stream.policy),
            peer = stream.service_peer,
            device_peer = stream.device_peer,
            hub = self.label,
            bytes_to_device = end.map(|_| stream.bytes_to_device),
            bytes_from_device = end.map(|_| stream.bytes_from_device),
            duration_ms = end.map(|end| end.duration_ms),
            cause = end.map(|end| end.cause.as_str()),
            reason = end.map(|end| end.reason.as_str()).filter(|reason| !reason.is_empty()),
            "{action}"
        );
        let hub = self.hub.clone();
        let generation = self.generation;
        let previous = self.store_task.take();
        self.store_task = Some(self.hub.spawn(async move {
            if let Some(previous) = previous {
                let _ = previous.await;
            }
            let id = stream.id;
            if let Err(error) = hub.store_stream_event(generation, stream).await {
                tracing::warn!(stream = %id, %error, "the event of a device stream was not stored");
            }
        }));
    }
}

/// Formats the requester of a stream for the audit log. For a user, `policy` is already `user <name>`.
fn caller(policy: &str) -> String {
    if policy.starts_with("user ") {
        policy.to_owned()
    } else {
        format!("policy {policy}")
    }
}
