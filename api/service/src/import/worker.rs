//! Runs one partition's groups of import operations, one after the other.

use std::sync::Arc;
use std::time::Duration;

use roost_actors::wire::registry::{ApplyBulk, MergeBulk, RestoreBulk};
use roost_actors::wire::request::Request;
use roost_actors::{HubClient, HubError};
use roost_model::{ErrorCode, PartitionId};
use tokio::sync::{Semaphore, mpsc};
use tokio::time::Instant;

use super::progress::Tracker;
use super::{FailureHook, Group, ImportFailure};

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
    while let Some(mut group) = groups.recv().await {
        // The semaphore is never closed.
        let _permit = in_flight.acquire().await;
        let started_at = Instant::now();
        let operations = Arc::new(std::mem::take(&mut group.operations));
        let bulk = ApplyBulk {
            operations: Arc::clone(&operations),
        };
        let failures = if tracker.is_revoked() {
            let reason = "the import's credential lost a permission before this line was applied";
            let error = HubError::new(ErrorCode::IotHubUnauthorized, reason);
            fail_all(operations.len(), &error)
        } else {
            import_group(&hub, partition, bulk, &group, keeps_generations).await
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

/// Runs `bulk`, which holds the operations of `group`. Returns the failures by position.
async fn import_group(
    hub: &HubClient,
    partition: PartitionId,
    bulk: ApplyBulk,
    group: &Group,
    keeps_generations: bool,
) -> Vec<(usize, HubError)> {
    let count = bulk.operations.len();
    let merges = group.omitted.iter().any(|omitted| !omitted.is_empty());
    let generations = keeps_generations.then(|| group.generations.clone());
    let outcome = if merges {
        let request = MergeBulk {
            bulk,
            omitted: group.omitted.clone(),
            generations,
        };
        import_with_retries(hub, partition, request).await
    } else if let Some(generations) = generations {
        import_with_retries(hub, partition, RestoreBulk { bulk, generations }).await
    } else {
        import_with_retries(hub, partition, bulk).await
    };
    match outcome {
        Ok(failures) => failures
            .into_iter()
            .map(|(index, failure)| (index as usize, failure.into()))
            .collect(),
        Err(error) => fail_all(count, &error),
    }
}

fn fail_all(count: usize, error: &HubError) -> Vec<(usize, HubError)> {
    (0..count).map(|index| (index, error.clone())).collect()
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
