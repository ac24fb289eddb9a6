//! Applies bulk registry operations in as few log entries as possible.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use roost_model::twin::TwinLimits;
use roost_model::{Authentication, ErrorCode, Generation, Identity, NoNewId, Status};
use roost_partition::operation::{IdentityPut, Operation, Output};
use roost_partition::{
    DeleteIdentity, DesiredChange, ImportedTwin, MergeIdentity, OmittedFields, PutIdentity,
    PutMode, RegistryLimits, RestoreIdentity, UpdateTwin,
};

use super::identity::{edge_keys, new_identity};
use super::{close_revoked, with_code};
use crate::leader::certificates::deleting_certificates;
use crate::leader::desired::notify_desired;
use crate::leader::device_stream::revalidate_streams;
use crate::leader::gateway::{gateways_among, revoke_descendants};
use crate::leader::identity_quota::remaining_quota;
use crate::leader::revocation::revoke_module_sessions;
use crate::leader::twin_size::ProposedChange;
use crate::leader::{Leadership, ServeAtLeader};
use crate::node::offload;
use crate::node::random::symmetric_keys;
use crate::wire::error::{ItemFailure, Refused, storage_error};
use crate::wire::registry::{ApplyBulk, BulkOperation, IdentityDraft, MergeBulk, RestoreBulk};
use crate::wire::request::Answer;

/// The cost of reading one twin, in the items that `offload` counts.
const TWIN_COST: usize = 16;

/// The maximum size of the stored twins that one entry rewrites. Even a short operation costs time proportional to its
/// twin's size, and all other clients of the partition wait while an entry is applied.
const ENTRY_TWIN_BYTES: usize = 256 << 10;
/// Delay between the entries of one request. Without it, a few requests use all CPUs and write faster than storage can
/// flush.
const ENTRY_DELAY: Duration = Duration::from_millis(10);

/// What the operations of a request keep, by their index.
#[derive(Debug, Clone, Copy, Default)]
struct Kept<'a> {
    /// The generations for new identities, or `None` if none are kept.
    generations: Option<&'a [Option<Generation>]>,
    /// The fields of existing identities. May be empty.
    omitted: &'a [OmittedFields],
}

impl Kept<'_> {
    /// Adds what is kept to the operation for the request's item number `index`.
    fn add_to(self, operation: Operation, index: u32) -> Operation {
        let Operation::PutIdentity(put) = operation else {
            return operation;
        };
        let index = index as usize;
        let omitted = self.omitted.get(index).copied();
        let omitted = omitted.filter(|omitted| !omitted.is_empty());
        let Some(generations) = self.generations else {
            return match omitted {
                Some(omitted) => MergeIdentity::Put(*put, omitted).into(),
                None => Operation::PutIdentity(put),
            };
        };
        let restore = RestoreIdentity {
            put: *put,
            generation: generations.get(index).copied().flatten(),
        };
        match omitted {
            Some(omitted) => MergeIdentity::Restore(restore, omitted).into(),
            None => restore.into(),
        }
    }
}

/// Sessions that the operations revoke are closed before the response is sent.
impl ServeAtLeader for ApplyBulk {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        apply_bulk(leadership, self, Kept::default()).await
    }
}

impl ServeAtLeader for RestoreBulk {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        let kept = Kept {
            generations: Some(&self.generations),
            omitted: &[],
        };
        apply_bulk(leadership, self.bulk, kept).await
    }
}

impl ServeAtLeader for MergeBulk {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        let kept = Kept {
            generations: self.generations.as_deref(),
            omitted: &self.omitted,
        };
        apply_bulk(leadership, self.bulk, kept).await
    }
}

async fn apply_bulk(leadership: &Leadership, bulk: ApplyBulk, kept: Kept<'_>) -> Answer<ApplyBulk> {
    let operations = Arc::unwrap_or_clone(bulk.operations);
    let CheckedIds {
        indexes,
        operations,
        mut failures,
    } = check_ids(leadership, operations)?;
    if operations.is_empty() {
        return Ok(failures);
    }
    let twins = TwinLimits::from(&leadership.context.limits());
    let registry = if operations.iter().any(may_create) {
        remaining_quota(leadership).await
    } else {
        RegistryLimits::from(&leadership.context.limits())
    };
    let limits = (registry, twins);
    let disables: Vec<bool> = operations.iter().map(disables).collect();
    let operations = operations
        .into_iter()
        .map(|item| to_operation(item, limits))
        .collect::<Result<Vec<_>, _>>()?;
    let (operations, mut costs) = prepare(leadership, operations).await?;
    if kept.generations.is_some() {
        isolate_recreations(&operations, &mut costs);
    }
    let mut items = operations
        .into_iter()
        .zip(indexes.into_iter().zip(disables));
    for (number, length) in entry_lengths(&costs).into_iter().enumerate() {
        if number > 0 {
            tokio::time::sleep(ENTRY_DELAY).await;
        }
        let (operations, items): (Vec<_>, Vec<_>) = items.by_ref().take(length).unzip();
        match apply_entry(leadership, operations, items, kept).await {
            Ok(failed) => failures.extend(failed),
            // Earlier entries are already applied, so the caller must not treat the request as unstarted.
            Err(_) if number > 0 => return Err(Refused::Unknown),
            Err(refused) => return Err(refused),
        }
    }
    Ok(failures)
}

/// Gives an entry of its own to each operation that may create an identity after an earlier one has deleted it. Streams
/// are revalidated between entries, and would outlive the deletion if they found the same generation and keys again.
fn isolate_recreations(operations: &[Operation], costs: &mut [usize]) {
    let mut deleted = BTreeSet::new();
    for (operation, cost) in operations.iter().zip(costs) {
        match operation {
            Operation::DeleteIdentity(delete) => {
                deleted.insert(&delete.identity.device);
            }
            Operation::PutIdentity(put) if deleted.contains(&put.draft.identity.device) => {
                *cost = ENTRY_TWIN_BYTES + 1;
                deleted.clear();
            }
            _ => {}
        }
    }
}

/// Proposes operations as one entry. `items` holds each operation's index in the request and whether it disables its
/// device, which selects the error code for closed sessions.
async fn apply_entry(
    leadership: &Leadership,
    operations: Vec<Operation>,
    items: Vec<(u32, bool)>,
    kept: Kept<'_>,
) -> Result<Vec<(u32, ItemFailure)>, Refused> {
    let deleted = operations.iter().filter_map(|operation| match operation {
        Operation::DeleteIdentity(delete) => Some(delete.identity.device.clone()),
        _ => None,
    });
    let mut devices: Vec<_> = deleted.collect();
    let changing = operations.iter().filter_map(|operation| match operation {
        Operation::DeleteIdentity(delete) => Some(&delete.identity),
        Operation::PutIdentity(put) if put.mode != PutMode::Create => Some(&put.draft.identity),
        _ => None,
    });
    let gateways = gateways_among(leadership, changing)?;
    let twin_changes: Vec<_> = operations.iter().map(ProposedChange::of_bulk).collect();
    let proposals: Vec<_> = operations
        .into_iter()
        .zip(&items)
        .map(|(operation, (index, _))| kept.add_to(operation, *index))
        .map(deleting_certificates(leadership))
        .collect();
    let outcomes = leadership.propose_many(proposals).await?;
    let mut ended = Vec::new();
    let mut changed = Vec::new();
    let mut failures = Vec::new();
    let items = items.into_iter().zip(twin_changes);
    for (outcome, ((index, disables), twin_change)) in outcomes.into_iter().zip(items) {
        match outcome {
            Ok(
                Output::PutIdentity(put)
                | Output::RestoreIdentity(put)
                | Output::MergeIdentity(put),
            ) => {
                let IdentityPut::Updated(updated) = put else {
                    continue;
                };
                let code = if disables {
                    ErrorCode::DeviceDisabled
                } else {
                    ErrorCode::IotHubUnauthorized
                };
                ended.extend(with_code(updated.ended, code));
                notify_if_changed(leadership, updated.record.identity.clone(), updated.desired);
                changed.push(updated.record);
            }
            Ok(Output::UpdateTwin(updated)) => {
                notify_if_changed(leadership, updated.record.identity, updated.desired);
            }
            Ok(Output::DeleteIdentity(deleted) | Output::DeleteWithCertificates(deleted)) => {
                ended.extend(with_code(deleted.ended, ErrorCode::DeviceNotFound));
            }
            Ok(_) => return Err(Refused::Unknown),
            Err(rejection) => {
                let failure = twin_change.map(|change| change.failure(leadership, rejection));
                failures.push((index, failure.unwrap_or_else(|| rejection.into())));
            }
        }
    }
    close_revoked(leadership, ended).await;
    devices.extend(changed.iter().map(|record| record.identity.device.clone()));
    revalidate_streams(leadership, devices).await;
    revoke_module_sessions(leadership, &changed).await?;
    revoke_descendants(leadership, gateways).await?;
    Ok(failures)
}

/// Strips unchanged parts from imported twins. Also returns the stored twin bytes that each operation touches.
async fn prepare(
    leadership: &Leadership,
    mut operations: Vec<Operation>,
) -> Result<(Vec<Operation>, Vec<usize>), Refused> {
    let reader = leadership.reader().clone();
    let task = offload::run(operations.len() * TWIN_COST, move || {
        reader.strip_unchanged_twins(&mut operations)?;
        let costs = operations
            .iter()
            .map(|operation| reader.affected_twin_bytes(operation));
        costs
            .collect::<Result<_, _>>()
            .map(|costs| (operations, costs))
    });
    task.await?.map_err(storage_error)
}

/// Returns the number of operations in each log entry.
fn entry_lengths(costs: &[usize]) -> Vec<usize> {
    let mut lengths = Vec::new();
    let mut cost = 0;
    for next in costs {
        cost += next;
        match lengths.last_mut() {
            Some(length) if cost <= ENTRY_TWIN_BYTES => *length += 1,
            _ => {
                lengths.push(1);
                cost = *next;
            }
        }
    }
    lengths
}

/// The operations whose ids are valid, and the failures of the others.
struct CheckedIds {
    /// The index of each of `operations` in the request.
    indexes: Vec<u32>,
    operations: Vec<BulkOperation>,
    failures: Vec<(u32, ItemFailure)>,
}

fn check_ids(
    leadership: &Leadership,
    operations: Vec<BulkOperation>,
) -> Result<CheckedIds, Refused> {
    let mut indexes = Vec::new();
    let mut valid = Vec::new();
    let mut failures = Vec::new();
    for (index, operation) in (0..).zip(operations) {
        match refused_id(leadership, &operation, &valid)? {
            Some(reason) => failures.push((
                index,
                ItemFailure {
                    code: ErrorCode::ArgumentInvalid.number(),
                    reason: reason.to_string(),
                },
            )),
            None => {
                indexes.push(index);
                valid.push(operation);
            }
        }
    }
    Ok(CheckedIds {
        indexes,
        operations: valid,
        failures,
    })
}

fn refused_id(
    leadership: &Leadership,
    operation: &BulkOperation,
    earlier: &[BulkOperation],
) -> Result<Option<NoNewId>, Refused> {
    let identity = operation.identity();
    if !may_create(operation) || identity.check_new().is_ok() {
        return Ok(None);
    }
    let deletes = |one: &BulkOperation| matches!(one, BulkOperation::Delete { identity: deleted, .. } if deleted == identity);
    if earlier.iter().any(deletes) {
        return Ok(identity.check_new().err());
    }
    let refused = leadership.reader().refuses_new_id(identity);
    refused.map_err(storage_error)
}

/// Notifies a device of its new desired properties, if there are any.
fn notify_if_changed(leadership: &Leadership, identity: Identity, change: Option<DesiredChange>) {
    if let Some(change) = change {
        notify_desired(leadership, identity, change);
    }
}

fn disables(operation: &BulkOperation) -> bool {
    matches!(operation, BulkOperation::Put { draft, .. } if draft.status == Status::Disabled)
}

fn may_create(operation: &BulkOperation) -> bool {
    matches!(operation, BulkOperation::Put { mode, .. } if *mode != PutMode::Update)
}

/// Converts an item of a request to an operation of the log, generating any keys that it needs.
fn to_operation(
    item: BulkOperation,
    limits: (RegistryLimits, TwinLimits),
) -> Result<Operation, Refused> {
    Ok(match item {
        BulkOperation::Put {
            draft,
            mode,
            precondition,
            twin,
        } => PutIdentity {
            replace_authentication: draft.authentication.is_some(),
            draft: draft_of(*draft, mode)?,
            mode,
            precondition,
            twin: twin.map(|twin| ImportedTwin {
                precondition: twin.precondition,
                update: twin.update,
                limits: limits.1,
            }),
            limits: limits.0,
        }
        .into(),
        BulkOperation::UpdateTwin {
            identity,
            precondition,
            tags,
            desired,
        } => UpdateTwin {
            identity,
            precondition,
            replace: false,
            tags,
            desired,
            limits: limits.1,
        }
        .into(),
        BulkOperation::Delete {
            identity,
            precondition,
        } => DeleteIdentity {
            identity,
            precondition,
        }
        .into(),
    })
}

fn draft_of(
    mut draft: IdentityDraft,
    mode: PutMode,
) -> Result<roost_partition::NewIdentity, Refused> {
    let authentication = match draft.authentication.take() {
        Some(authentication) => authentication,
        // Ignored: the identity keeps its authentication.
        None if mode == PutMode::Update => Authentication::None,
        None => Authentication::Sas(symmetric_keys()?),
    };
    let edge = edge_keys(&draft)?;
    Ok(new_identity(draft, authentication, edge))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operations_are_split_into_log_entries_by_their_total_twin_size() {
        let half = ENTRY_TWIN_BYTES / 2;
        assert_eq!(entry_lengths(&[0; 256]), [256]);
        assert_eq!(entry_lengths(&[half, 0, half, 1, half]), [3, 2]);
        assert_eq!(entry_lengths(&[3 * half, 3 * half]), [1, 1]);
    }
}
