//! Merges lines with the stored identities outside the partition's log: for a dry run, and in a cluster below level 8.
//!
//! Such a cluster has no command that merges. Each identity is read, completed here, and written under its entity tag.
//! A write that loses against a concurrent one is repeated with the new values.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use futures::{StreamExt as _, stream};
use roost_model::{Authentication, ErrorCode, IdentityRecord, PartitionId, Precondition};
use roost_partition::operation::OperationError;
use roost_partition::{OmittedFields, PutMode, Rejection, WritableFields};
use tokio::time::Instant;

use crate::client::HubClient;
use crate::node::random::symmetric_keys;
use crate::wire::error::{HubError, ItemFailure, not_found};
use crate::wire::registry::{ApplyBulk, BulkOperation, IdentityDraft};

const CONCURRENT_READS: usize = 32;
/// How often a line is tried while other clients keep changing its identity.
const MAX_ATTEMPTS: u32 = 16;

/// An operation that has not finished.
#[derive(Debug, Clone, Copy)]
struct Pending {
    /// Its position in the group.
    index: usize,
    attempts: u32,
}

impl HubClient {
    /// Returns the record that importing `draft` would leave in place of `stored`. Nothing is written.
    ///
    /// # Errors
    /// 400028 for an invalid scope.
    pub fn preview_identity(
        &self,
        mut draft: IdentityDraft,
        omitted: OmittedFields,
        stored: Option<&IdentityRecord>,
    ) -> Result<IdentityRecord, HubError> {
        if stored.is_none() && draft.authentication.is_none() {
            draft.authentication = Some(Authentication::Sas(symmetric_keys()?));
        }
        let identity = draft.identity.clone();
        let mut fields = writable_fields(&mut draft);
        if let Some(stored) = stored {
            fields.fill(omitted, stored);
        }
        let preview = fields.preview(&identity, stored, self.level());
        preview.map_err(|rejection| ItemFailure::from(OperationError::from(rejection)).into())
    }
}

fn writable_fields(draft: &mut IdentityDraft) -> WritableFields<'_> {
    WritableFields {
        status: &mut draft.status,
        status_reason: &mut draft.status_reason,
        authentication: &mut draft.authentication,
        iot_edge: &mut draft.iot_edge,
        device_scope: &mut draft.device_scope,
        parent_scopes: &mut draft.parent_scopes,
        managed_by: &mut draft.managed_by,
    }
}

/// Runs a group, and returns its failures by position. Transient errors are retried until `deadline`.
///
/// Each request holds the next operation of every device, so a read sees the earlier lines about its device.
pub(super) async fn import_under_etags(
    hub: &HubClient,
    partition: PartitionId,
    operations: &[BulkOperation],
    omitted: &[OmittedFields],
    deadline: Instant,
) -> Vec<(usize, HubError)> {
    let mut by_device: BTreeMap<_, VecDeque<Pending>> = BTreeMap::new();
    for (index, operation) in operations.iter().enumerate() {
        let queue = by_device.entry(&operation.identity().device).or_default();
        queue.push_back(Pending { index, attempts: 0 });
    }
    let mut queues: Vec<_> = by_device.into_values().collect();
    let mut failures = Vec::new();
    while !queues.is_empty() {
        let next = queues.iter().filter_map(VecDeque::front);
        let next = next.map(|next| (operations[next.index].clone(), omitted[next.index]));
        let next = Vec::from_iter(next);
        let errors = run_once(hub, partition, next).await;
        for (queue, error) in queues.iter_mut().zip(errors) {
            let (Some(Pending { index, attempts }), Some(error)) = (queue.pop_front(), error)
            else {
                continue;
            };
            let operation = &operations[index];
            if error.is_transient() && operation.is_idempotent() && Instant::now() < deadline {
                queue.push_front(Pending { index, attempts });
            } else if !omitted[index].is_empty()
                && may_be_race(operation, &error)
                && attempts < MAX_ATTEMPTS
            {
                let attempts = attempts + 1;
                queue.push_front(Pending { index, attempts });
            } else {
                failures.push((index, error));
            }
        }
        queues.retain(|queue| !queue.is_empty());
    }
    failures
}

/// Completes the operations and sends them in one request. Returns the error of each, if any.
async fn run_once(
    hub: &HubClient,
    partition: PartitionId,
    operations: Vec<(BulkOperation, OmittedFields)>,
) -> Vec<Option<HubError>> {
    let mut reads = Vec::new();
    for (operation, omitted) in operations {
        reads.push(complete(hub.clone(), operation, omitted));
    }
    let completed: Vec<_> = stream::iter(reads)
        .buffered(CONCURRENT_READS)
        .collect()
        .await;
    let mut errors = Vec::new();
    let mut positions = Vec::new();
    let mut operations = Vec::new();
    for (position, operation) in completed.into_iter().enumerate() {
        errors.push(operation.as_ref().err().cloned());
        if let Ok(operation) = operation {
            positions.push(position);
            operations.push(operation);
        }
    }
    let operations = Arc::new(operations);
    match hub.ask(partition, ApplyBulk { operations }).await {
        Ok(failures) => {
            for (index, failure) in failures {
                if let Some(position) = positions.get(index as usize) {
                    errors[*position] = Some(failure.into());
                }
            }
        }
        Err(error) => {
            for position in positions {
                errors[position] = Some(error.clone());
            }
        }
    }
    errors
}

/// Returns an operation that names every field, and fails if the identity is no longer as it was read.
async fn complete(
    hub: HubClient,
    mut operation: BulkOperation,
    omitted: OmittedFields,
) -> Result<BulkOperation, HubError> {
    if let BulkOperation::Put {
        draft,
        mode,
        precondition,
        ..
    } = &mut operation
        && *mode != PutMode::Create
        && !omitted.is_empty()
    {
        match hub.identity(&draft.identity).await {
            Ok(view) if precondition.allows(Some(view.record.etag)) => {
                writable_fields(draft).fill(omitted, &view.record);
                *mode = PutMode::Update;
                *precondition = Precondition::Matches(view.record.etag);
            }
            Ok(_) => {
                let error = OperationError::from(Rejection::PreconditionFailed);
                return Err(ItemFailure::from(error).into());
            }
            Err(error) if *mode == PutMode::CreateOrUpdate && is_not_found(&error) => {
                *mode = PutMode::Create;
            }
            Err(error) => return Err(error),
        }
    }
    Ok(operation)
}

fn is_not_found(error: &HubError) -> bool {
    matches!(
        error.code(),
        ErrorCode::DeviceNotFound | ErrorCode::ModuleNotFound
    )
}

/// Returns whether `error` can mean that the identity was written between the read and the write.
fn may_be_race(operation: &BulkOperation, error: &HubError) -> bool {
    match error.code() {
        // An operation with an entity tag of its own is not idempotent.
        ErrorCode::PreconditionFailed => operation.is_idempotent(),
        ErrorCode::DeviceAlreadyExists | ErrorCode::ModuleAlreadyExistsOnDevice => true,
        ErrorCode::DeviceNotFound | ErrorCode::ModuleNotFound => {
            let is_deletion =
                error.code() == HubError::from(not_found(operation.identity())).code();
            is_deletion
                && matches!(operation, BulkOperation::Put { mode, .. } if *mode == PutMode::CreateOrUpdate)
        }
        _ => false,
    }
}
