//! Streaming import of any number of registry operations.
//!
//! ```text
//!  push ─► one buffer per partition ─► queue (bounded) ─► leader: one log entry per group
//!                                       │ one group at a time, so that an identity's operations
//!                                       ▼ keep their order
//!                              progress, failures
//! ```
//!
//! Each partition has a queue and a worker task. Memory is bounded, because `push` waits while a queue is full.

mod progress;
mod worker;

use std::sync::Arc;

use easy_ext::ext;
use futures::future::join_all;
use roost_actors::node::random::symmetric_keys;
use roost_actors::wire::error::ItemFailure;
use roost_actors::{BulkOperation, HubClient, HubError, IdentityDraft};
use roost_cluster::BackgroundBudget;
use roost_model::throttle::OperationClass;
use roost_model::{Authentication, Generation, Identity, IdentityRecord, partition_of};
use roost_partition::operation::OperationError;
use roost_partition::{OmittedFields, WritableFields};
use tokio::sync::{Semaphore, mpsc};
use tokio::task::JoinHandle;

use progress::Tracker;

pub use progress::ImportProgress;

/// A group is sent once it has this many operations.
const GROUP_OPERATIONS: usize = 256;
/// A group is also sent once it has this many bytes, as estimated by the caller.
const GROUP_BYTES: usize = 128 << 10;
/// Groups queued per partition, in addition to the one in flight.
const MAX_QUEUED_GROUPS: usize = 1;
/// Limit on groups in flight over all partitions. All queues fill together, and applying groups delays other clients.
const GROUPS_IN_FLIGHT: usize = 4;

/// Batches registry operations by partition and runs them.
#[derive(Debug)]
pub struct Importer {
    hub: HubClient,
    workers: Vec<PartitionWorker>,
    budget: BackgroundBudget,
    tracker: Arc<Tracker>,
}

/// A line whose operation failed.
#[derive(Debug, Clone)]
pub struct ImportFailure {
    /// The line number passed to [`Importer::push`].
    pub line: u64,
    pub identity: Identity,
    pub error: HubError,
}

/// Called for each line that failed, from the tasks that run the operations: must not block.
pub type FailureHook = Arc<dyn Fn(ImportFailure) + Send + Sync>;

#[derive(Debug)]
struct PartitionWorker {
    group: Group,
    queue: mpsc::Sender<Group>,
    task: JoinHandle<()>,
}

/// Operations that go to a leader together.
#[derive(Debug, Default)]
struct Group {
    lines: Vec<u64>,
    operations: Vec<BulkOperation>,
    generations: Vec<Option<Generation>>,
    omitted: Vec<OmittedFields>,
    bytes: usize,
}

/// Imports into the registry.
#[ext(ImportExt)]
pub impl HubClient {
    /// Begins an import.
    ///
    /// # Errors
    /// 503001 before the cluster is formed.
    fn importer(&self, on_failure: FailureHook) -> Result<Importer, HubError> {
        start_importer(self, on_failure, false)
    }

    /// Begins an import in which new identities get the generations passed to [`Importer::push_line`].
    ///
    /// # Errors
    /// 503001 before the cluster is formed.
    fn importer_keeping_generations(&self, on_failure: FailureHook) -> Result<Importer, HubError> {
        start_importer(self, on_failure, true)
    }

    /// Returns the record that importing `draft` would leave in place of `stored`. Nothing is written.
    ///
    /// # Errors
    /// 400028 for an invalid scope.
    fn preview_identity(
        &self,
        mut draft: IdentityDraft,
        omitted: OmittedFields,
        stored: Option<&IdentityRecord>,
    ) -> Result<IdentityRecord, HubError> {
        if stored.is_none() && draft.authentication.is_none() {
            draft.authentication = Some(Authentication::Sas(symmetric_keys()?));
        }
        let identity = draft.identity.clone();
        let mut fields = WritableFields {
            status: &mut draft.status,
            status_reason: &mut draft.status_reason,
            authentication: &mut draft.authentication,
            iot_edge: &mut draft.iot_edge,
            device_scope: &mut draft.device_scope,
            parent_scopes: &mut draft.parent_scopes,
            managed_by: &mut draft.managed_by,
        };
        if let Some(stored) = stored {
            fields.fill(omitted, stored);
        }
        let preview = fields.preview(&identity, stored);
        preview.map_err(|rejection| ItemFailure::from(OperationError::from(rejection)).into())
    }
}

fn start_importer(
    hub: &HubClient,
    on_failure: FailureHook,
    keeps_generations: bool,
) -> Result<Importer, HubError> {
    let tracker = Arc::new(Tracker::default());
    let in_flight = Arc::new(Semaphore::new(GROUPS_IN_FLIGHT));
    let workers: Vec<PartitionWorker> = hub
        .partitions()
        .map(|partition| {
            let (queue, groups) = mpsc::channel(MAX_QUEUED_GROUPS);
            let run = worker::run(
                hub.clone(),
                partition,
                groups,
                Arc::clone(&tracker),
                Arc::clone(&in_flight),
                Arc::clone(&on_failure),
                keeps_generations,
            );
            PartitionWorker {
                group: Group::default(),
                queue,
                task: hub.spawn(run),
            }
        })
        .collect();
    if workers.is_empty() {
        return Err(hub.context.missing_hub_error());
    }
    let budget = hub.context.cluster.budget().clone();
    Ok(Importer {
        hub: hub.clone(),
        workers,
        budget,
        tracker,
    })
}

// === impl Importer ===

impl Importer {
    /// Queues an operation, waiting if the queue is full. `line` must increase with each call; `bytes` estimates the
    /// operation's memory use. Operations on a device and its modules run in the order pushed.
    pub async fn push(&mut self, line: u64, operation: BulkOperation, bytes: usize) {
        self.push_line(line, operation, OmittedFields::default(), None, bytes)
            .await;
    }

    /// Like [`Importer::push`], but an existing identity keeps the `omitted` fields. A new one gets `generation` if the
    /// import keeps generations.
    pub async fn push_line(
        &mut self,
        line: u64,
        operation: BulkOperation,
        omitted: OmittedFields,
        generation: Option<Generation>,
        bytes: usize,
    ) {
        let is_revocation = matches!(operation, BulkOperation::Delete { .. });
        if !is_revocation && !self.hub.context.try_pace(OperationClass::Registry) {
            // At a low rate, a group would take minutes to fill.
            for worker in &mut self.workers {
                worker.send().await;
            }
            self.hub.pace(OperationClass::Registry).await;
        }
        let identity: &Identity = operation.identity();
        // Use the worker count, not the hub's partition count, so that a deleted hub still reports each line as failed.
        let index = usize::from(partition_of(&identity.device, self.workers.len() as u16).get());
        let worker = &mut self.workers[index];
        self.tracker.record_queued(index, line);
        worker.group.lines.push(line);
        worker.group.operations.push(operation);
        worker.group.generations.push(generation);
        worker.group.omitted.push(omitted);
        worker.group.bytes += bytes;
        if worker.group.lines.len() >= self.budget.batch_size(GROUP_OPERATIONS)
            || worker.group.bytes >= self.budget.batch_size(GROUP_BYTES)
        {
            worker.send().await;
        }
    }

    /// Records an empty line as processed.
    pub fn skip(&self, line: u64) {
        self.tracker.record_skipped(line, 0);
    }

    /// Records an invalid line as failed.
    pub fn refuse(&self, line: u64) {
        self.tracker.record_skipped(line, 1);
    }

    /// Makes the operations that have not started fail, because the credential of the import has been revoked.
    pub fn revoke(&self) {
        self.tracker.revoke();
    }

    /// Returns the progress so far.
    pub fn progress(&self) -> ImportProgress {
        self.tracker.progress()
    }

    /// Sends the buffered operations, and waits until all are done.
    pub async fn finish(mut self) -> ImportProgress {
        join_all(self.workers.iter_mut().map(PartitionWorker::send)).await;
        let tasks = self.workers.drain(..).map(|worker| worker.task);
        // A worker that panicked did not count its lines as done.
        join_all(tasks).await;
        self.tracker.progress()
    }
}

impl PartitionWorker {
    async fn send(&mut self) {
        let group = std::mem::take(&mut self.group);
        if !group.lines.is_empty() {
            // The worker runs until its queue is closed.
            let _ = self.queue.send(group).await;
        }
    }
}
