//! Reconciles a partition's twins with the hub's configurations.
//!
//! Every change of configurations or leader triggers a scan of all twins. Twins that change in between arrive through
//! the change feed and take priority. A twin is not written if its matching configurations are unchanged;
//! only their statuses are then updated from its values.
//!
//! A removal also deletes the objects that it leaves empty, so it is conditional on the version that was read, and is
//! computed again after a concurrent write. Other patches merge with such a write, and cannot be starved by it.

mod page;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use roost_model::document::{AppliedConfiguration, ConfigurationStatus, Deployment, Layering};
use roost_model::throttle::OperationClass;
use roost_model::twin::{Object, TwinUpdate, Value};
use roost_model::{ETag, Generation, Identity, Limits, Patch};
use roost_partition::{
    DeployModules, JobOperation, Reader, ReconcileTwins, ReconciledTwin, RegistryLimits, TwinRow,
};
use tokio::time::{Instant, sleep};

use self::page::{MAX_UPDATE_BYTES, Page};
use super::deployments::{self, applies};
use super::identity_quota::remaining_quota;
use super::{Leadership, ServeAtLeader};
use crate::node::jobs::{stored_configurations, twins_reconciled};
use crate::wire::error::{Refused, not_found, storage_error};
use crate::wire::jobs::{CountConfigurations, ReadAppliedConfigurations};
use crate::wire::request::Answer;

const IDLE_INTERVAL: Duration = Duration::from_millis(100);
const PAGE_TWINS: usize = 512;
/// Limits per log entry: the number of twins, and the total size of their patches.
const BATCH_TWINS: usize = 256;
const BATCH_BYTES: usize = 256 << 10;

/// The inputs of reconciliation, other than the twins.
#[derive(Debug, PartialEq)]
struct Inputs {
    etags: Vec<ETag>,
    limits: Limits,
}

struct Reconciler {
    layering: Arc<Layering>,
    limits: Limits,
    /// Limits on the modules that deployments create.
    registry: RegistryLimits,
}

/// A twin that has to change.
struct Update {
    identity: Identity,
    generation: Generation,
    result: (Patch, Vec<AppliedConfiguration>),
    deployment: Option<DeployModules>,
    /// The versions of desired properties from which removals were computed.
    expected: Vec<(Identity, u64)>,
}

/// Changed twins, and whether each has only changed its reported properties.
type Changes = BTreeMap<Identity, bool>;

/// Leader task: reconciles twins while the hub has configurations, or twins still record one.
pub(super) async fn reconcile_configurations(leadership: Leadership) {
    let mut meta = leadership.context.meta.clone();
    loop {
        meta.mark_unchanged();
        match reconcile(&leadership).await {
            Ok(true) => {}
            Ok(false) if meta.changed().await.is_ok() => {}
            Ok(false) => return,
            Err(refused) => {
                leadership
                    .back_off("applying configurations", &refused)
                    .await;
            }
        }
    }
}

/// Applies the current configurations. Returns `true` if they changed meanwhile, or `false` if there is nothing to do
/// until they change.
async fn reconcile(leadership: &Leadership) -> Result<bool, Refused> {
    let context = &leadership.context;
    let reader = leadership.reader();
    let mut meta = context.meta.clone();
    let state = meta.borrow_and_update().clone();
    let inputs = read_inputs(leadership, &state);
    let read_counts = || reader.configuration_counts().map_err(storage_error);
    if inputs.etags.is_empty() && read_counts()?.is_empty() {
        return Ok(false);
    }
    let feed = reader.follow_changes(false);
    leadership.barrier().await?;
    let revision = state
        .hubs
        .get(&context.hub.id())
        .map_or(0, |hub| hub.settings.revision);
    let is_current = revision >= reader.reconciled_revision().map_err(storage_error)?;
    let shared = Arc::clone(context);
    let compiled = leadership
        .read(move |_| Ok(shared.layering.get(&state, shared.hub.id())))
        .await?;
    let Some(layering) = compiled.filter(|_| is_current) else {
        return Ok(false);
    };
    let reconciler = Arc::new(Reconciler {
        registry: if layering.deployments.is_empty() {
            (&inputs.limits).into()
        } else {
            remaining_quota(leadership).await
        },
        layering,
        limits: inputs.limits.clone(),
    });
    let mut cursor = Some(Vec::new());
    let mut needs_scan = false;
    let mut conflicts: Vec<Identity> = Vec::new();
    while cursor.is_some() || !conflicts.is_empty() || !inputs.etags.is_empty() {
        if meta.has_changed().unwrap_or(false) {
            let state = meta.borrow_and_update().clone();
            if read_inputs(leadership, &state) != inputs {
                return Ok(true);
            }
        }
        needs_scan |= feed.take_overflow();
        if cursor.is_none() && std::mem::take(&mut needs_scan) {
            cursor = Some(Vec::new());
        }
        // Take two pages, because the feed also reports the twins that the last page updated.
        let capacity = (2 * PAGE_TWINS).saturating_sub(conflicts.len());
        let mut changed = reconciler.with_devices(feed.take_classified(capacity));
        changed.extend(conflicts.drain(..).map(|identity| (identity, false)));
        let started_at = Instant::now();
        if changed.is_empty() && cursor.is_none() {
            sleep(IDLE_INTERVAL).await;
            continue;
        }
        let worker = Arc::clone(&reconciler);
        let after = cursor.take();
        let page;
        (page, cursor) = leadership
            .read(move |reader| worker.find_updates(reader, &changed, after))
            .await?;
        let updates = page.updates;
        if cursor.is_some() {
            leadership.budget().spend(started_at.elapsed()).await;
        } else if updates.is_empty() {
            // Let changes accumulate. The longer delays of the background work budget could overflow the feed, which
            // causes another scan.
            sleep(started_at.elapsed()).await;
        }
        conflicts = reconciler
            .propose_updates(leadership, revision, updates)
            .await?;
        conflicts.extend(page.deferred);
    }
    Ok(false)
}

fn read_inputs(leadership: &Leadership, meta: &roost_cluster::MetaState) -> Inputs {
    let stored = stored_configurations(meta, leadership.context.hub.id());
    Inputs {
        etags: stored.map(|(_, stored)| stored.etag).collect(),
        limits: leadership.context.limits(),
    }
}

impl Reconciler {
    /// Adds the devices of changed modules, because the statuses of deployments depend on the modules' twins.
    fn with_devices(&self, mut changed: Changes) -> Changes {
        if !self.layering.deployments.is_empty() {
            let modules = changed
                .iter()
                .filter(|(one, is_reported_only)| one.is_module() && !**is_reported_only);
            let devices = Vec::from_iter(
                modules.map(|(one, _)| (Identity::device(one.device.clone()), false)),
            );
            changed.extend(devices);
        }
        changed
    }

    /// Returns the updates for the `changed` twins and for one page after the cursor, along with the next cursor.
    fn find_updates(
        &self,
        reader: &Reader,
        changed: &Changes,
        after: Option<Vec<u8>>,
    ) -> Result<(Page, Option<Vec<u8>>), roost_partition::PartitionError> {
        let page = RefCell::new(Page::default());
        let examine = |row: &TwinRow<'_>, is_reported_only: bool| {
            page.borrow_mut().add(row.identity(), || {
                self.compute_update(reader, row, is_reported_only)
            });
        };
        let identities = Vec::from_iter(changed.keys().cloned());
        reader.map_twins(&identities, |index, row| {
            if let Some(row) = row {
                // A scan skips the changed twins, so they get the full comparison here.
                examine(row, after.is_none() && changed[&identities[index]]);
            }
        })?;
        let is_full = !page.borrow().deferred.is_empty();
        let cursor = match after {
            Some(after) if !is_full => {
                let visit = |row: &TwinRow<'_>| {
                    (!changed.contains_key(row.identity())).then(|| examine(row, false))
                };
                reader.scan_twins(&after, PAGE_TWINS, visit)?.1
            }
            unchanged => unchanged,
        };
        Ok((page.into_inner(), cursor))
    }

    /// Returns the update that a twin needs, if any. `is_reported_only` means that no desired properties have changed,
    /// so that only the conditions need evaluating.
    fn compute_update(
        &self,
        reader: &Reader,
        row: &TwinRow<'_>,
        is_reported_only: bool,
    ) -> Option<Update> {
        let before = row.configurations();
        let (deployed, configured): (Vec<_>, Vec<_>) =
            before.iter().cloned().partition(|one| one.is_deployment);
        let mut expected = Vec::new();
        let (change, mut after) = self.configure(row, configured, is_reported_only, &mut expected);
        let (deployment, statuses) =
            self.deploy(reader, row, deployed, is_reported_only, &mut expected)?;
        after.extend(statuses);
        if change.is_none() && deployment.is_none() && after == before {
            return None;
        }
        let no_change = || Patch::new(Object::default(), &self.limits).ok();
        let mut update = Update {
            identity: row.identity().clone(),
            generation: row.generation(),
            result: (change.or_else(no_change)?, after),
            deployment,
            expected,
        };
        let bytes = update.size();
        if bytes > MAX_UPDATE_BYTES {
            let refused = Layering::refuse(&before, update.result.1);
            if refused == before {
                return None;
            }
            tracing::warn!(
                twin = %update.identity, bytes, limit = MAX_UPDATE_BYTES,
                "configurations were refused: their paths and values are too large for one twin"
            );
            update.result = (no_change()?, refused);
            update.deployment = None;
            update.expected.clear();
        }
        Some(update)
    }

    /// Returns the patch for the twin's desired properties, and the new statuses of its configurations.
    fn configure(
        &self,
        row: &TwinRow<'_>,
        mut before: Vec<AppliedConfiguration>,
        is_reported_only: bool,
        expected: &mut Vec<(Identity, u64)>,
    ) -> (Option<Patch>, Vec<AppliedConfiguration>) {
        let layers = self.layering.layers.iter();
        let matches = Vec::from_iter(
            layers.filter(|layer| layer.condition.as_ref().is_some_and(|one| row.matches(one))),
        );
        if Layering::is_settled(&matches, &before) {
            if !is_reported_only {
                Layering::refresh(&matches, &mut before, row.twin().desired);
            }
            return (None, before);
        }
        let (change, after) = self
            .layering
            .reconcile(&matches, &before, row.twin().desired);
        if change.is_empty() {
            return (None, after);
        }
        if has_removal(&change) {
            expected.push((row.identity().clone(), row.twin().desired_version));
        }
        let fits = |patch: &Patch| {
            TwinUpdate::check_merge(row.twin(), None, Some(patch), (&self.limits).into()).is_ok()
        };
        match Patch::new(change, &self.limits).ok().filter(fits) {
            Some(patch) => (Some(patch), after),
            None => (None, Layering::refuse(&before, after)),
        }
    }

    /// Returns the update for an Edge device's modules and its deployments' statuses, or `None` on a read error.
    fn deploy(
        &self,
        reader: &Reader,
        row: &TwinRow<'_>,
        before: Vec<AppliedConfiguration>,
        is_reported_only: bool,
        expected: &mut Vec<(Identity, u64)>,
    ) -> Option<(Option<DeployModules>, Vec<AppliedConfiguration>)> {
        let matches = deployments::matching(&self.layering, row);
        let mut after = Deployment::statuses(&matches);
        let withdrawn = self.layering.withdrawn_deployments(&matches, &before);
        let device = (row.identity(), row.generation());
        if withdrawn.is_empty() && deployments::is_settled(&before, &after) {
            if matches.is_empty() {
                return Some((None, after));
            }
            let instance = |one: &AppliedConfiguration| one.instance;
            if is_reported_only && before.iter().map(instance).eq(after.iter().map(instance)) {
                return Some((None, before));
            }
            Deployment::record_paths(&matches, &before, &mut after);
            let repair = deployments::refresh(
                reader,
                device,
                &matches,
                &mut after,
                &self.limits,
                self.registry,
            );
            return Some((repair.map_err(storage_error).ok()?, after));
        }
        if !withdrawn.is_empty() {
            let versions = deployments::desired_versions(reader, row.identity());
            expected.extend(versions.map_err(storage_error).ok()?);
        }
        let content = Deployment::combine(&matches);
        let planned = deployments::plan(
            reader,
            device,
            &content,
            &withdrawn,
            &self.limits,
            self.registry,
        );
        let planned = planned.map_err(storage_error).ok()?;
        for one in after
            .iter_mut()
            .filter(|one| planned.is_err() && applies(one))
        {
            one.status = ConfigurationStatus::Refused;
        }
        Deployment::record_paths(&matches, &before, &mut after);
        if planned.is_err() {
            // The withdrawn deployments' values are still in the twins. The next successful change removes them.
            after.extend(withdrawn);
        }
        Some((planned.ok(), after))
    }

    /// Proposes the updates. Returns the twins that were skipped because of a concurrent write.
    async fn propose_updates(
        &self,
        leadership: &Leadership,
        revision: u64,
        updates: Vec<Update>,
    ) -> Result<Vec<Identity>, Refused> {
        let mut conflicts = Vec::new();
        let mut updates = updates.into_iter().peekable();
        let budget = leadership.budget();
        let is_admitted = || leadership.context.try_pace(OperationClass::Twin);
        while updates.peek().is_some() {
            leadership.context.pace(OperationClass::Twin).await;
            let started_at = Instant::now();
            let max_twins = budget.batch_size(BATCH_TWINS);
            let max_bytes = budget.batch_size(BATCH_BYTES);
            let mut results = Vec::new();
            let mut twins = Vec::new();
            let mut expected = Vec::new();
            let mut bytes = 0;
            while let Some(update) = updates.next_if(|_| {
                twins.is_empty() || (twins.len() < max_twins && bytes < max_bytes && is_admitted())
            }) {
                bytes += update.size();
                let existing = results.iter().position(|result| *result == update.result);
                let result = existing.unwrap_or(results.len()) as u32;
                results.extend(existing.is_none().then_some(update.result));
                expected.push(update.expected);
                twins.push(ReconciledTwin {
                    identity: update.identity,
                    generation: update.generation,
                    result,
                    deployment: update.deployment,
                });
            }
            let identities = Vec::from_iter(twins.iter().map(|twin| twin.identity.clone()));
            let limits = (&self.limits).into();
            let batch = ReconcileTwins {
                revision,
                results,
                twins,
                limits,
            };
            let operation = if expected.iter().any(|one| !one.is_empty()) {
                JobOperation::ReconcileIfUnchanged(batch, expected)
            } else {
                JobOperation::Reconcile(batch)
            };
            let applied = leadership.propose_batch(operation).await?;
            let mut count = identities.len();
            for (identity, is_applied) in identities.into_iter().zip(applied) {
                if !is_applied {
                    conflicts.push(identity);
                    count -= 1;
                }
            }
            twins_reconciled(&leadership.context.hub, count);
            budget.spend(started_at.elapsed()).await;
        }
        Ok(conflicts)
    }
}

fn has_removal(patch: &Object) -> bool {
    patch.0.values().any(|value| match value {
        Value::Null => true,
        Value::Object(inner) => has_removal(inner),
        _ => false,
    })
}

impl ServeAtLeader for CountConfigurations {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership.barrier().await?;
        leadership.read(Reader::configuration_counts).await
    }
}

impl ServeAtLeader for ReadAppliedConfigurations {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        let Self(identity) = self;
        let reader = leadership.reader();
        leadership.barrier().await?;
        let found = reader.map_twins(std::slice::from_ref(&identity), |_, row| {
            row.map(TwinRow::configurations)
        });
        let applied = found
            .map_err(storage_error)?
            .pop()
            .flatten()
            .ok_or_else(|| not_found(&identity))?;
        let twin = reader.twin(&identity).map_err(storage_error)?;
        Ok((applied, twin.bytes().map(|bytes| bytes.to_vec())))
    }
}
