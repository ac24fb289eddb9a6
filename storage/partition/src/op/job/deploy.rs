//! Sets the twins of an Edge device's modules.

use bincode::{Decode, Encode};
use roost_model::identity::EDGE_MODULE_OWNER;
use roost_model::twin::{SectionChange, TwinLimits, TwinUpdate};
use roost_model::{
    Authentication, DeviceId, Generation, Identity, ModuleId, Patch, Precondition, Status,
};

use crate::context::{Context, Stop};
use crate::desired_change::DesiredChange;
use crate::op::create_identity::{CreateIdentity, NewIdentity, RegistryLimits};
use crate::op::restore_identity::mark_deployed_module;
use crate::op::update_twin::{UpdateTwin, map_update_error};
use crate::rejection::Rejection;

/// Updates the twins of a device's modules atomically. A missing module is created without credentials, which the Edge
/// agent sets later.
///
/// Fails with [`Rejection::DeviceNotFound`], [`Rejection::TwinTooLarge`], [`Rejection::TooManyModules`] and
/// [`Rejection::TooManyIdentities`].
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct DeployModules {
    pub device: DeviceId,
    pub generation: Generation,
    /// A merge patch of the desired properties of each module.
    pub modules: Vec<(ModuleId, Patch)>,
    pub limits: (RegistryLimits, TwinLimits),
}

impl DeployModules {
    /// Returns the approximate encoded size.
    pub fn size_hint(&self) -> usize {
        self.modules
            .iter()
            .map(|(_, patch)| patch.encoded_len())
            .sum()
    }

    /// Applies the patches and returns the notifications for the modules.
    pub(super) fn apply(
        self,
        context: &mut Context<'_>,
    ) -> Result<Vec<(Identity, DesiredChange)>, Stop> {
        self.check(context)?;
        let (registry, limits) = self.limits;
        let mut changes = Vec::new();
        for (module, patch) in self.modules {
            let identity = Identity::module(self.device.clone(), module);
            if !context.has_identity(&identity)? {
                let draft = NewIdentity {
                    identity: identity.clone(),
                    status: Status::Enabled,
                    status_reason: None,
                    authentication: Authentication::None,
                    edge: None,
                    device_scope: None,
                    parent_scopes: Vec::new(),
                    managed_by: Some(EDGE_MODULE_OWNER.to_owned()),
                };
                CreateIdentity {
                    draft,
                    limits: registry,
                }
                .apply(context)?;
                mark_deployed_module(&identity, context)?;
            }
            let update = UpdateTwin {
                identity: identity.clone(),
                precondition: Precondition::None,
                replace: false,
                tags: None,
                desired: (!patch.is_empty()).then_some(SectionChange::Merge(patch)),
                limits,
            };
            changes.extend(
                update
                    .apply(context)?
                    .desired
                    .map(|change| (identity, change)),
            );
        }
        Ok(changes)
    }

    fn check(&self, context: &Context<'_>) -> Result<(), Stop> {
        let device = context.existing(&Identity::device(self.device.clone()))?;
        if device.generation != self.generation {
            return Err(Rejection::DeviceNotFound.into());
        }
        context.check_not_moving(&device)?;
        let (registry, limits) = self.limits;
        let mut missing = 0;
        for (module, patch) in &self.modules {
            let identity = Identity::module(self.device.clone(), module.clone());
            missing += u64::from(!context.has_identity(&identity)?);
            TwinUpdate::check_merge(&context.twin(&identity)?.view(), None, Some(patch), limits)
                .map_err(map_update_error)?;
        }
        if missing == 0 {
            return Ok(());
        }
        if context.modules(&self.device)?.len() as u64 + missing
            > registry.modules_per_device.into()
        {
            return Err(Rejection::TooManyModules.into());
        }
        if context.row.devices + context.row.modules + missing > registry.identities {
            return Err(Rejection::TooManyIdentities.into());
        }
        Ok(())
    }
}
