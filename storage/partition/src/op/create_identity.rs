//! Adds a device or module to the registry.

use roost_model::limits::{MAX_MANAGED_BY_CHARS, MAX_STATUS_REASON_CHARS};
use roost_model::{
    Authentication, Generation, Identity, IdentityRecord, Limits, Status, Timestamp, TwinRef,
};

use super::certificates::record_creation;
use super::edge::EdgeKeys;
use super::scopes::Scopes;
use crate::context::{Context, Stop};
use crate::rejection::Rejection;

/// The caller-supplied fields of a new identity. Keys are generated before proposing.
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct NewIdentity {
    pub identity: Identity,
    /// Must be enabled for a module; only devices can be disabled.
    pub status: Status,
    /// At most [`MAX_STATUS_REASON_CHARS`] characters.
    pub status_reason: Option<String>,
    pub authentication: Authentication,
    /// If set, the identity is an IoT Edge device, and its runtime modules are created with these keys.
    pub edge: Option<Box<EdgeKeys>>,
    /// An Edge device's own scope (generated if absent), or the scope of a leaf device's parent.
    pub device_scope: Option<String>,
    /// The scope of an Edge device's parent. Ignored for a leaf device.
    pub parent_scopes: Vec<String>,
    /// The manager of a module. At most [`MAX_MANAGED_BY_CHARS`] characters.
    pub managed_by: Option<String>,
}

/// Registry size limits. Carried in the operation, so that all replicas apply the same ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct RegistryLimits {
    /// The maximum number of devices and modules in this partition: the hub's quota minus the number in other
    /// partitions.
    pub identities: u64,
    /// The maximum number of modules of one device.
    pub modules_per_device: u32,
}

/// Creates an identity. Fails with [`Rejection::DeviceAlreadyExists`], [`Rejection::ModuleAlreadyExists`],
/// [`Rejection::DeviceNotFound`] (for a module), [`Rejection::NotForModules`],
/// [`Rejection::ReasonTooLong`], [`Rejection::InvalidScope`], [`Rejection::TooManyIdentities`] and
/// [`Rejection::TooManyModules`].
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct CreateIdentity {
    pub draft: NewIdentity,
    pub limits: RegistryLimits,
}

impl CreateIdentity {
    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<IdentityRecord, Stop> {
        self.create(TwinRef::NEW, None, context)
    }

    /// Like `apply`, but includes `twin` in the lifecycle event. The caller must store the twin. A generation is
    /// allocated unless one is given.
    pub(super) fn create(
        self,
        twin: TwinRef<'_>,
        generation: Option<Generation>,
        context: &mut Context<'_>,
    ) -> Result<IdentityRecord, Stop> {
        let Self { mut draft, limits } = self;
        let edge = draft.edge.take();
        check_field_lengths(draft.status_reason.as_deref(), draft.managed_by.as_deref())?;
        if draft.identity.is_module() {
            check_module(&draft, edge.is_some(), limits, context)?;
        } else if context.identity(&draft.identity)?.is_some() {
            return Err(Rejection::DeviceAlreadyExists.into());
        }
        let added = if edge.is_some() { 3 } else { 1 };
        if context.row.devices + context.row.modules + added > limits.identities {
            return Err(Rejection::TooManyIdentities.into());
        }
        let record = new_record(draft, edge.is_some(), generation, context)?;
        if record.identity.is_module() {
            context.row.modules += 1;
        } else {
            context.row.devices += 1;
            context.row.disabled_devices += u64::from(!record.is_enabled());
        }
        context.put_identity(&record);
        record_creation(&record, generation.is_some(), context)?;
        context.reparent(&record.identity.device, &[], &record.parent_scopes)?;
        context.record_change(&record.identity);
        context.keep_past_twin(&record.identity, &twin)?;
        context.announce_lifecycle(&record, true, twin)?;
        if let Some(keys) = edge {
            keys.add_modules(&record, context)?;
        }
        Ok(record)
    }
}

/// Checks the lengths of `statusReason` and `managedBy`. Source: IoT Hub developer guide, identity registry.
pub(super) fn check_field_lengths(
    status_reason: Option<&str>,
    managed_by: Option<&str>,
) -> Result<(), Rejection> {
    let chars = |text: Option<&str>| text.map_or(0, |text| text.chars().count());
    if chars(status_reason) > MAX_STATUS_REASON_CHARS || chars(managed_by) > MAX_MANAGED_BY_CHARS {
        Err(Rejection::ReasonTooLong)
    } else {
        Ok(())
    }
}

fn check_module(
    draft: &NewIdentity,
    edge: bool,
    limits: RegistryLimits,
    context: &Context<'_>,
) -> Result<(), Stop> {
    let is_valid = draft.status == Status::Enabled
        && !edge
        && draft.device_scope.is_none()
        && draft.parent_scopes.is_empty();
    if !is_valid {
        return Err(Rejection::NotForModules.into());
    }
    let device = context.existing(&Identity::device(draft.identity.device.clone()))?;
    context.check_not_moving(&device)?;
    if context.identity(&draft.identity)?.is_some() {
        return Err(Rejection::ModuleAlreadyExists.into());
    }
    if context.has_modules(&draft.identity.device, limits.modules_per_device)? {
        return Err(Rejection::TooManyModules.into());
    }
    Ok(())
}

fn new_record(
    draft: NewIdentity,
    edge: bool,
    generation: Option<Generation>,
    context: &mut Context<'_>,
) -> Result<IdentityRecord, Stop> {
    // Work on a copy of the row, so that a refusal does not advance the generation counter.
    let mut row = context.row;
    let generation = match generation {
        Some(imported) => row.reserve_generation(imported),
        None => row.next_generation(context.at),
    };
    let device = &draft.identity.device;
    let requested_scope = draft.device_scope;
    let parents = draft.parent_scopes;
    let scopes = if edge {
        Scopes::of_edge(device, generation, None, requested_scope, parents)?
    } else {
        Scopes::of_leaf(device, requested_scope, context.rules)?
    };
    context.row = row;
    Ok(IdentityRecord {
        identity: draft.identity,
        generation,
        etag: context.row.next_etag(),
        status: draft.status,
        status_reason: draft.status_reason,
        status_updated_at: Timestamp::NEVER,
        authentication: draft.authentication,
        iot_edge: edge,
        device_scope: scopes.own,
        parent_scopes: scopes.parents,
        created_at: context.at,
        connection_state_updated_at: Timestamp::NEVER,
        last_activity_at: Timestamp::NEVER,
        subscriptions: None,
        last_ending: None,
        managed_by: draft.managed_by,
        model_id: None,
    })
}

impl From<&Limits> for RegistryLimits {
    fn from(limits: &Limits) -> Self {
        Self {
            identities: limits.max_identities,
            modules_per_device: limits.max_modules_per_device,
        }
    }
}

impl Default for RegistryLimits {
    fn default() -> Self {
        Self::from(&Limits::default())
    }
}
