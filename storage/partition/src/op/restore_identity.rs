//! Creates an identity with the generation that it has in a backup or an export.
//!
//! IoT Edge derives a module's key from its generation, so a module with its old key and a new generation cannot
//! connect.
//!
//! The hub creates some modules of an Edge device before their own lines are read: the runtime modules together with the
//! device, and those of a matching deployment soon after. They are *pending*: the module's line replaces the generation
//! that was allocated for it. A module that has been changed or used meanwhile keeps its generation, like any other
//! existing identity.

use roost_model::kv::Keyspace;
use roost_model::twin::{TwinLimits, TwinUpdate};
use roost_model::{
    ETag, Generation, Identity, IdentityRecord, Precondition, Timestamp, identity_key,
};

use super::edge::runtime_modules;
use super::imported_twin::ImportedTwin;
use super::omitted_fields::OmittedFields;
use super::put_identity::{IdentityPut, PutIdentity};
use crate::context::{Context, Stop};
use crate::error::PartitionError;
use crate::table::entry::{deleted_customer_key, key_of_identity};

/// The room for the tag `customerSince`, so that a twin whose tags are at their limit is still restored.
const SINCE_TAG_BYTES: u32 = 64;

/// A [`PutIdentity`] that keeps an identity's former generation.
///
/// The sessions of the deleted identity stay ended, because they are fenced by their connection epochs, and a
/// connection that was authenticated before the deletion is fenced by the identity's entity tag. Neither is restored.
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct RestoreIdentity {
    pub put: PutIdentity,
    /// The generation of the identity if it is created; `None` allocates one.
    pub generation: Option<Generation>,
}

impl RestoreIdentity {
    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<IdentityPut, Stop> {
        self.merge(OmittedFields::default(), context)
    }

    /// Like `apply`, but an existing identity keeps the `omitted` fields.
    pub(super) fn merge(
        self,
        omitted: OmittedFields,
        context: &mut Context<'_>,
    ) -> Result<IdentityPut, Stop> {
        let Self {
            mut put,
            generation,
        } = self;
        let identity = put.draft.identity.clone();
        if generation.is_some() && !identity.is_module() && !context.has_identity(&identity)? {
            hide_former_history(&mut put, context)?;
        }
        let was_pending = identity.is_module() && is_pending(&identity, context)?;
        let mut added_modules = Vec::new();
        if put.draft.edge.is_some() {
            for module in runtime_modules(&identity.device) {
                if !context.has_identity(&module)? {
                    added_modules.push(module);
                }
            }
        }
        let mut result = put.merge(generation, omitted, context)?;
        if !added_modules.is_empty() {
            for added in added_modules.iter().chain([&identity]) {
                mark(added, context)?;
            }
        }
        if was_pending {
            context.delete_entry(&key_of_identity(Keyspace::PendingModule, &identity));
            if let (IdentityPut::Updated(updated), Some(generation)) = (&mut result, generation) {
                updated.record.generation = context.row.reserve_generation(generation);
                context.put_identity(&updated.record);
            }
        }
        Ok(result)
    }
}

/// Makes the return of a deleted device a handover, because the restored tags need not name the last owner of its history.
fn hide_former_history(put: &mut PutIdentity, context: &Context<'_>) -> Result<(), PartitionError> {
    if context.entry::<()>(&deleted_customer_key())?.is_some() {
        let twin = put.twin.get_or_insert_with(|| ImportedTwin {
            precondition: Precondition::None,
            update: TwinUpdate::default(),
            limits: TwinLimits::default(),
        });
        twin.update = twin.update.with_handover_at(context.handover_time());
        twin.limits.tags = twin.limits.tags.saturating_add(SINCE_TAG_BYTES);
    }
    Ok(())
}

/// Makes a module that a deployment has just created pending, if its device is unchanged since it was restored.
pub(super) fn mark_deployed_module(
    module: &Identity,
    context: &mut Context<'_>,
) -> Result<(), PartitionError> {
    let device = Identity::device(module.device.clone());
    if context.rules.marks_pending_modules && unchanged_since_mark(&device, context)?.is_some() {
        mark(module, context)?;
    }
    Ok(())
}

/// Stores an identity's entity tag in [`Keyspace::PendingModule`].
fn mark(identity: &Identity, context: &mut Context<'_>) -> Result<(), PartitionError> {
    if let Some(record) = context.identity(identity)? {
        context.put_entry(
            &key_of_identity(Keyspace::PendingModule, identity),
            &record.etag,
        );
    }
    Ok(())
}

/// Returns an identity's record, if it still has the entity tag that [`mark`] stored.
fn unchanged_since_mark(
    identity: &Identity,
    context: &Context<'_>,
) -> Result<Option<IdentityRecord>, PartitionError> {
    let Some(etag) = context.entry::<ETag>(&key_of_identity(Keyspace::PendingModule, identity))?
    else {
        return Ok(None);
    };
    Ok(context
        .identity(identity)?
        .filter(|record| record.etag == etag))
}

/// Returns whether a module is pending, and has not been updated, connected or sent a message since it was created.
fn is_pending(module: &Identity, context: &Context<'_>) -> Result<bool, PartitionError> {
    let Some(record) = unchanged_since_mark(module, context)? else {
        return Ok(false);
    };
    let has_connected = record.connection_state_updated_at != Timestamp::NEVER
        || context.sessions.read().get(&identity_key(module)).is_some();
    Ok(!has_connected && context.is_queue_empty(module)?)
}
