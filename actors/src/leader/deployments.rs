//! Applies deployments, or a single `modulesContent`, to the twins of an Edge device's modules.

use roost_model::document::{
    AppliedConfiguration, ConfigurationStatus, Deployment, InvalidDocument, Layering,
    ModulesContent,
};
use roost_model::{ErrorCode, Generation, Identity, Limits};
use roost_partition::{DeployModules, JobCommand, PartitionError, Reader, RegistryLimits, TwinRow};

use super::identity_quota::remaining_quota;
use super::{Leadership, ServeAtLeader};
use crate::node::jobs::layering;
use crate::wire::error::{Refused, damaged, not_found};
use crate::wire::gateway::ApplyContent;
use crate::wire::request::Answer;

/// Returns the deployments that target a twin, highest precedence first.
pub(super) fn matching<'a>(layering: &'a Layering, row: &TwinRow<'_>) -> Vec<&'a Deployment> {
    let matches = |one: &&Deployment| {
        row.is_edge_device() && one.condition.as_ref().is_some_and(|it| row.matches(it))
    };
    layering.deployments.iter().filter(matches).collect()
}

/// Returns whether a deployment was applied, or was refused only for exceeding a limit.
pub(super) fn applies(status: &AppliedConfiguration) -> bool {
    status.status != ConfigurationStatus::Targeted
}

/// Builds the command that applies `content` to a device's modules. The inner error means that it does not fit.
pub(super) fn plan(
    reader: &Reader,
    (device, generation): (&Identity, Generation),
    content: &ModulesContent,
    limits: &Limits,
    registry: RegistryLimits,
) -> Result<Result<DeployModules, InvalidDocument>, PartitionError> {
    let mut modules = Vec::new();
    let mut count = reader.modules(&device.device)?.len();
    let before = count;
    for module in content.modules() {
        let identity = Identity::module(device.device.clone(), module.clone());
        count += usize::from(reader.identity(&identity)?.is_none());
        match content.patch(module, &reader.twin(&identity)?.view(), limits) {
            Ok(patch) => modules.push((module.clone(), patch)),
            Err(unfit) => return Ok(Err(unfit)),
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
        let invalid = |error: InvalidDocument| {
            Refused::rejected(ErrorCode::ArgumentInvalid, error.to_string())
        };
        let context = &leadership.context;
        let reader = leadership.reader();
        let device = Identity::device(self.device);
        let content = ModulesContent::parse(&self.content).map_err(invalid)?;
        leadership.barrier().await?;
        let all = layering(&context.meta.borrow().clone(), context.hub.id()).unwrap_or_default();
        let found = reader.map_twins(std::slice::from_ref(&device), |_, row| {
            row.map(|row| {
                (
                    row.generation(),
                    row.is_edge_device(),
                    Deployment::statuses(&matching(&all, row)),
                )
            })
        });
        let (generation, is_edge, statuses) = found
            .map_err(damaged)?
            .pop()
            .flatten()
            .ok_or_else(|| not_found(&device))?;
        if !is_edge {
            return Err(invalid(InvalidDocument::Content(format!(
                "{device} is not an Edge device"
            ))));
        }
        if let Some(base) = statuses.into_iter().rfind(applies) {
            let reason = format!(
                "the deployment {} sets the modules of {device}: change its target first",
                base.id
            );
            return Err(Refused::rejected(ErrorCode::GenericConflict, reason));
        }
        let registry = remaining_quota(leadership).await;
        let planned = plan(
            reader,
            (&device, generation),
            &content,
            &context.limits(),
            registry,
        );
        let command = JobCommand::Deploy(planned.map_err(damaged)?.map_err(invalid)?);
        leadership.propose_batch(command).await.map(drop)
    }
}
