//! Runs one partition's groups of import operations, one after the other.

use std::sync::Arc;
use std::time::Duration;

use roost_model::PartitionId;
use tokio::sync::{Semaphore, mpsc};
use tokio::time::Instant;

use super::progress::Tracker;
use super::{FailureHook, Group, ImportFailure};
use crate::client::HubClient;
use crate::wire::error::HubError;
use crate::wire::registry::{ApplyBulk, RestoreBulk};
use crate::wire::request::Request;

/// How long a group is tried while its partition has no leader.
const RETRY_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) async fn run(
    hub: HubClient,
    partition: PartitionId,
    mut groups: mpsc::Receiver<Group>,
    tracker: Arc<Tracker>,
    in_flight: Arc<Semaphore>,
    on_failure: FailureHook,
    keeps_generations: bool,
) {
    let partition_index = usize::from(partition.get());
    while let Some(group) = groups.recv().await {
        // The semaphore is never closed.
        let _permit = in_flight.acquire().await;
        let started_at = Instant::now();
        let operations = Arc::new(group.operations);
        let bulk = ApplyBulk {
            operations: Arc::clone(&operations),
        };
        let outcome = if keeps_generations {
            let generations = group.generations;
            import_with_retries(&hub, partition, RestoreBulk { bulk, generations }).await
        } else {
            import_with_retries(&hub, partition, bulk).await
        };
        let failures: Vec<(usize, HubError)> = match outcome {
            Ok(failures) => failures
                .into_iter()
                .map(|(index, failure)| (index as usize, failure.into()))
                .collect(),
            Err(error) => (0..operations.len())
                .map(|index| (index, error.clone()))
                .collect(),
        };
        let failed = failures.len();
        for (index, error) in failures {
            if let (Some(line), Some(operation)) = (group.lines.get(index), operations.get(index)) {
                on_failure(ImportFailure {
                    line: *line,
                    identity: operation.identity().clone(),
                    error,
                });
            }
        }
        tracker.record_finished(partition_index, group.lines.len(), failed);
        hub.context
            .cluster
            .budget()
            .spend(started_at.elapsed())
            .await;
    }
}

/// Imports a group, retrying transient errors if all its operations are idempotent.
async fn import_with_retries<R: Request<Address = PartitionId>>(
    hub: &HubClient,
    partition: PartitionId,
    request: R,
) -> Result<R::Answer, HubError> {
    let deadline = Instant::now() + RETRY_TIMEOUT;
    let repeatable = request.may_repeat();
    loop {
        match hub.ask(partition, request.clone()).await {
            Err(error) if repeatable && error.is_transient() && Instant::now() < deadline => {
                tracing::debug!(%partition, %error, "retrying a group of import operations");
            }
            outcome => return outcome,
        }
    }
}
