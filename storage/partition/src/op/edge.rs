//! The runtime modules that every Edge device has.

use roost_model::identity::{EDGE_AGENT, EDGE_HUB, EDGE_MODULE_OWNER};
use roost_model::{
    Authentication, DetachReason, DeviceId, Generation, Identity, IdentityRecord, ModuleId, Status,
    SymmetricKeys, Timestamp, TwinRef,
};

use super::delete_identity::remove;
use crate::context::{Context, Stop};
use crate::session::EndedSession;

/// Keys for the Edge runtime modules, generated before proposing. Used only for modules that are created.
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct EdgeKeys {
    /// For `$edgeAgent`.
    pub agent: SymmetricKeys,
    /// For `$edgeHub`.
    pub hub: SymmetricKeys,
}

impl EdgeKeys {
    /// Adds the modules that the device lacks.
    pub(super) fn add_modules(
        self,
        device: &IdentityRecord,
        context: &mut Context<'_>,
    ) -> Result<(), Stop> {
        for (name, keys) in [(EDGE_AGENT, self.agent), (EDGE_HUB, self.hub)] {
            let Some(identity) = module_identity(&device.identity.device, name) else {
                continue;
            };
            if context.identity(&identity)?.is_none() {
                let record = new_module(identity, keys, context);
                context.row.modules += 1;
                context.put_identity(&record);
                context.announce_lifecycle(&record, true, TwinRef::NEW)?;
            }
        }
        Ok(())
    }
}

/// Removes the runtime modules from a former Edge device.
pub(super) fn remove_modules(
    device: &IdentityRecord,
    context: &mut Context<'_>,
) -> Result<Vec<EndedSession>, Stop> {
    let mut ended = Vec::new();
    for identity in runtime_modules(&device.identity.device) {
        if let Some(mut record) = context.identity(&identity)? {
            ended.extend(context.end_session(&mut record, DetachReason::Revoked)?);
            remove(&record, context)?;
            context.row.modules -= 1;
        }
    }
    Ok(ended)
}

/// Returns whether `identity` is an Edge runtime module.
pub(crate) fn is_runtime_module(identity: &Identity) -> bool {
    let module = identity.module.as_ref().map(ModuleId::as_str);
    module.is_some_and(|name| [EDGE_AGENT, EDGE_HUB].contains(&name))
}

/// Returns the identities of a device's runtime modules, whether or not they exist.
pub(super) fn runtime_modules(device: &DeviceId) -> impl Iterator<Item = Identity> {
    [EDGE_AGENT, EDGE_HUB]
        .into_iter()
        .filter_map(|name| module_identity(device, name))
}

fn module_identity(device: &DeviceId, name: &str) -> Option<Identity> {
    let module = ModuleId::parse(name).ok()?;
    Some(Identity::module(device.clone(), module))
}

fn new_module(
    identity: Identity,
    keys: SymmetricKeys,
    context: &mut Context<'_>,
) -> IdentityRecord {
    let generation: Generation = context.row.next_generation(context.at);
    IdentityRecord {
        identity,
        generation,
        etag: context.row.next_etag(),
        status: Status::Enabled,
        status_reason: None,
        status_updated_at: Timestamp::NEVER,
        authentication: Authentication::Sas(keys),
        iot_edge: false,
        device_scope: None,
        parent_scopes: Vec::new(),
        created_at: context.at,
        connection_state_updated_at: Timestamp::NEVER,
        last_activity_at: Timestamp::NEVER,
        subscriptions: None,
        last_ending: None,
        managed_by: Some(EDGE_MODULE_OWNER.to_owned()),
        model_id: None,
    }
}
