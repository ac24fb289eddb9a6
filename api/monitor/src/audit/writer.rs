//! Queues changes and appends them to a hub's audit logs in batches.

use std::time::Duration;

use roost_actors::HubClient;
use roost_model::ErrorCode;
use roost_model::feed::Operation;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

use super::log::{AuditLog, LogKind, encode};
use crate::error::MonitorError;
use crate::metrics;

/// Capacity of each queue. Changes that overflow it appear only in the node's log.
const QUEUE_CAPACITY: usize = 4096;
/// The maximum number of changes per transaction.
const MAX_BATCH: usize = 100;
/// Delay after a partial batch, to let the next one fill.
const BATCH_INTERVAL: Duration = Duration::from_millis(50);
/// Backoff while the partition has no leader.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// How long a batch is retried.
const APPEND_TIMEOUT: Duration = Duration::from_secs(600);

/// Queues changes for the audit logs of one hub.
#[derive(Debug)]
pub(crate) struct AuditWriter {
    hub: String,
    /// One queue for each log.
    queues: [mpsc::Sender<Operation>; 2],
}

impl AuditWriter {
    pub(crate) fn start(hub: &HubClient) -> Self {
        let label = hub.cluster_hub().label();
        let queues = LogKind::ALL.map(|kind| {
            let (sender, receiver) = mpsc::channel(QUEUE_CAPACITY);
            hub.spawn(write(
                AuditLog::new(hub.clone(), kind),
                label.clone(),
                receiver,
            ));
            sender
        });
        AuditWriter { hub: label, queues }
    }

    pub(crate) fn push(&self, kind: LogKind, operation: Operation) {
        if self.queues[kind as usize].try_send(operation).is_err() {
            metrics::changes_lost(&self.hub, 1);
        }
    }
}

async fn write(log: AuditLog, hub: String, mut queue: mpsc::Receiver<Operation>) {
    let mut batch = Vec::new();
    while queue.recv_many(&mut batch, MAX_BATCH).await > 0 {
        let values: Vec<Vec<u8>> = batch
            .drain(..)
            .map(|operation| encode(&operation))
            .collect();
        match append(&log, &values).await {
            Ok(()) => metrics::changes_stored(&hub, values.len()),
            Err(error) => {
                metrics::changes_lost(&hub, values.len());
                tracing::warn!(hub, changes = values.len(), %error, "changes were not stored in the audit log");
            }
        }
        if values.len() < MAX_BATCH {
            sleep(BATCH_INTERVAL).await;
        }
    }
}

/// Appends `values` exactly once, retrying after conflicts and leader changes.
async fn append(log: &AuditLog, values: &[Vec<u8>]) -> Result<(), MonitorError> {
    let deadline = Instant::now() + APPEND_TIMEOUT;
    let mut attempt_start = None;
    loop {
        let Err(error) = try_append(log, values, &mut attempt_start).await else {
            return Ok(());
        };
        match error.code() {
            _ if Instant::now() > deadline || log.is_read_only() => return Err(error),
            ErrorCode::PreconditionFailed => {}
            code if code.is_transient() => sleep(RETRY_INTERVAL).await,
            _ => return Err(error),
        }
    }
}

/// Appends `values`, unless the previous attempt, which started at entry `attempt_start`, turns out to have succeeded.
async fn try_append(
    log: &AuditLog,
    values: &[Vec<u8>],
    attempt_start: &mut Option<u64>,
) -> Result<(), MonitorError> {
    let head = log.head().await?;
    if let (Some(number), Some(first)) = (*attempt_start, values.first())
        && number < head.next
        && log.contains_at(number, first).await?
    {
        return Ok(());
    }
    *attempt_start = Some(head.next);
    log.append(head, values).await
}
