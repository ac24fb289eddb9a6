//! Applies deployments, or a single `modulesContent`, to the twins of an Edge device's modules.

use std::collections::{BTreeMap, BTreeSet};

use roost_model::document::{
    AppliedConfiguration, ConfigurationStatus, ContentKind, Deployment, InvalidDocument, Layering,
    ModulesContent,
};
use roost_model::twin::Object;
use roost_model::{ErrorCode, Generation, Identity, Limits, TwinRef};
use roost_partition::{
    DeployModules, JobOperation, PartitionError, Reader, RegistryLimits, TwinRow,
};

use super::identity_quota::remaining_quota;
use super::{Leadership, ServeAtLeader};
use crate::wire::error::{Refused, not_found, storage_error};
use crate::wire::gateway::ApplyContent;
use crate::wire::request::Answer;

/// Returns the deployments that target a twin, highest precedence first.
pub(super) fn matching<'a>(layering: &'a Layering, row: &TwinRow<'_>) -> Vec<&'a Deployment> {
    let matches = |one: &&Deployment| {
        row.is_edge_device()
            && one
                .condition
                .as_ref()
                .is_some_and(|condition| row.matches(condition))
    };
    layering.deployments.iter().filter(matches).collect()
}

/// Returns whether a deployment was applied, or was refused only for exceeding a limit.
pub(super) fn applies(status: &AppliedConfiguration) -> bool {
    status.status == ConfigurationStatus::Refused || status.was_applied()
}

/// Returns whether no deployment applies, or exactly those that were applied before.
pub(super) fn is_settled(before: &[AppliedConfiguration], after: &[AppliedConfiguration]) -> bool {
    let applying = |all: &[AppliedConfiguration]| {
        Vec::from_iter(
            all.iter()
                .filter(|one| applies(one))
                .map(|one| (one.instance, one.was_applied())),
        )
    };
    !after.iter().any(applies) || applying(before) == applying(after)
}

/// Updates the statuses of deployments that are already applied, from the modules' twins. Returns the operation that
/// sets the twins of modules that were created again, if there are any.
///
/// A missing module is not created: the IoT Edge runtime deletes a module before it creates it again, and would get a
/// conflict.
pub(super) fn refresh(
    reader: &Reader,
    (device, generation): (&Identity, Generation),
    matches: &[&Deployment],
    statuses: &mut [AppliedConfiguration],
    limits: &Limits,
    registry: RegistryLimits,
) -> Result<Option<DeployModules>, PartitionError> {
    let content = Deployment::combine(matches);
    let mut desired = BTreeMap::new();
    let mut modules = Vec::new();
    for module in content.modules() {
        let identity = Identity::module(device.device.clone(), module.clone());
        // The twin is read first, because a deleted module's twin looks like a new one.
        let stored = reader.twin(&identity)?;
        if reader.identity(&identity)?.is_none() {
            continue;
        }
        let twin = stored.view();
        desired.insert(module.clone(), Object::from(twin.desired));
        if twin.desired_version == TwinRef::NEW.desired_version
            && let Ok(patch) = content.patch(module, &twin, limits)
            && !patch.is_empty()
        {
            modules.push((module.clone(), patch));
        }
    }
    Deployment::refresh(matches, statuses, &desired);
    Ok((!modules.is_empty()).then(|| DeployModules {
        device: device.device.clone(),
        generation,
        modules,
        limits: (registry, limits.into()),
    }))
}

/// Returns the version of the desired properties of each module of a device.
pub(super) fn desired_versions(
    reader: &Reader,
    device: &Identity,
) -> Result<Vec<(Identity, u64)>, PartitionError> {
    let mut versions = Vec::new();
    for module in reader.modules(&device.device)? {
        let version = reader.twin(&module.identity)?.view().desired_version;
        versions.push((module.identity, version));
    }
    Ok(versions)
}

/// Builds the operation that applies `content` to a device's modules, and removes the values of the `withdrawn`
/// deployments. The inner error means that the result would exceed a limit.
pub(super) fn plan(
    reader: &Reader,
    (device, generation): (&Identity, Generation),
    content: &ModulesContent,
    withdrawn: &[AppliedConfiguration],
    limits: &Limits,
    registry: RegistryLimits,
) -> Result<Result<DeployModules, InvalidDocument>, PartitionError> {
    let mut modules = Vec::new();
    let records = reader.modules(&device.device)?;
    let existing = BTreeSet::from_iter(
        records
            .iter()
            .filter_map(|one| one.identity.module.as_ref()),
    );
    let requested = BTreeSet::from_iter(content.modules());
    let before = existing.len();
    let count = existing.union(&requested).count();
    for &module in existing.union(&requested) {
        let identity = Identity::module(device.device.clone(), module.clone());
        match content.patch_withdrawing(module, withdrawn, &reader.twin(&identity)?.view(), limits)
        {
            Ok(patch) if patch.is_empty() && !requested.contains(module) => {}
            Ok(patch) => modules.push((module.clone(), patch)),
            Err(error) => return Ok(Err(error)),
        }
    }
    let limit = registry.modules_per_device as usize;
    if count > limit.max(before) {
        let reason = format!(
            "{device} would have {count} modules, and limits.max_modules_per_device is {limit}"
        );
        return Ok(Err(InvalidDocument::Content(reason)));
    }
    let device = device.device.clone();
    let limits = (registry, limits.into());
    Ok(Ok(DeployModules {
        device,
        generation,
        modules,
        limits,
    }))
}

impl ServeAtLeader for ApplyContent {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership.barrier().await?;
        let registry = remaining_quota(leadership).await;
        let leader = leadership.clone();
        let planned = leadership.read(move |_| Ok(self.into_operation(&leader, registry)));
        let operation = JobOperation::Deploy(planned.await??);
        leadership.propose_batch(operation).await.map(drop)
    }
}

impl ApplyContent {
    /// Merges the content with the device's deployments. Blocks, because it may compile all configurations.
    fn into_operation(
        self,
        leadership: &Leadership,
        registry: RegistryLimits,
    ) -> Result<DeployModules, Refused> {
        let invalid = |error: InvalidDocument| {
            Refused::rejected(ErrorCode::ArgumentInvalid, error.to_string())
        };
        let context = &leadership.context;
        let reader = leadership.reader();
        let device = Identity::device(self.device);
        ContentKind::Modules
            .check_objects(&self.content, &context.limits())
            .map_err(invalid)?;
        let mut content = ModulesContent::parse(&self.content).map_err(invalid)?;
        let meta = context.meta_state();
        let all = context
            .layering
            .get(&meta, context.hub.id())
            .unwrap_or_default();
        let found = reader.map_twins(std::slice::from_ref(&device), |_, row| {
            row.map(|row| {
                (
                    row.generation(),
                    row.is_edge_device(),
                    Deployment::combine(&matching(&all, row)),
                )
            })
        });
        let (generation, is_edge, deployed) = found
            .map_err(storage_error)?
            .pop()
            .flatten()
            .ok_or_else(|| not_found(&device))?;
        if !is_edge {
            return Err(invalid(InvalidDocument::Content(format!(
                "{device} is not an Edge device"
            ))));
        }
        if deployed.modules().next().is_some() {
            content.check(&context.limits()).map_err(invalid)?;
            tracing::info!(%device, "setting the modules of a device whose deployments take precedence");
            content.override_with(deployed);
        }
        let planned = plan(
            reader,
            (&device, generation),
            &content,
            &[],
            &context.limits(),
            registry,
        );
        planned.map_err(storage_error)?.map_err(invalid)
    }
}
