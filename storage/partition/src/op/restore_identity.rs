//! Creates an identity with the generation that it has in a backup or an export.
//!
//! IoT Edge derives a module's key from its generation, so a module with its old key and a new generation cannot
//! connect.
//!
//! The runtime modules of an Edge device are created together with the device, before their own lines are read. Until
//! then they are *pending*: the module's line replaces the generation that was allocated for it. A module that has been
//! changed or used meanwhile keeps its generation, like any other existing identity.

use roost_model::kv::Keyspace;
use roost_model::{ETag, Generation, Identity, Timestamp, identity_key};

use super::edge::{is_runtime_module, runtime_modules};
use super::put_identity::{IdentityPut, PutIdentity};
use crate::context::{Context, Stop};
use crate::error::PartitionError;
use crate::table::entry::key_of_identity;

/// A [`PutIdentity`] that keeps an identity's former generation. Since level 8.
///
/// The sessions of the deleted identity stay ended, because they are fenced by their connection epochs, and a
/// connection that was authenticated before the deletion is fenced by the identity's entity tag. Neither is restored.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct RestoreIdentity {
    pub put: PutIdentity,
    /// The generation of the identity if it is created; `None` allocates one.
    pub generation: Option<Generation>,
}

impl RestoreIdentity {
    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<IdentityPut, Stop> {
        let Self { put, generation } = self;
        let identity = put.draft.identity.clone();
        let was_pending = is_runtime_module(&identity) && is_pending(&identity, context)?;
        let mut added_modules = Vec::new();
        if put.draft.edge.is_some() {
            for module in runtime_modules(&identity.device) {
                if !context.has_identity(&module)? {
                    added_modules.push(module);
                }
            }
        }
        let mut result = put.apply(generation, context)?;
        for module in added_modules {
            if let Some(record) = context.identity(&module)? {
                context.put_entry(
                    &key_of_identity(Keyspace::PendingModule, &module),
                    &record.etag,
                );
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

/// Returns whether a module is pending, and has not been updated, connected or sent a message since it was created.
fn is_pending(module: &Identity, context: &Context<'_>) -> Result<bool, PartitionError> {
    let created_with: Option<ETag> =
        context.entry(&key_of_identity(Keyspace::PendingModule, module))?;
    let is_unchanged = context.identity(module)?.is_some_and(|record| {
        Some(record.etag) == created_with && record.connection_state_updated_at == Timestamp::NEVER
    });
    let is_connected = context.sessions.read().get(&identity_key(module)).is_some();
    Ok(is_unchanged && !is_connected && context.is_queue_empty(module)?)
}
