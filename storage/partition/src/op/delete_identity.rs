//! Removes a device with its modules, or a module.

use roost_model::file::Uploader;
use roost_model::{DetachReason, Identity, IdentityRecord, Precondition, identity_key};

use crate::context::{Context, Stop};
use crate::error::PartitionError;
use crate::file_rows::FileRows;
use crate::rejection::Rejection;
use crate::session::EndedSession;
use crate::table::IDENTITY;

/// Deletes an identity. Fails with [`Rejection::DeviceNotFound`], [`Rejection::ModuleNotFound`] and
/// [`Rejection::PreconditionFailed`]. The identity's events stay; its queued messages and dead letters are
/// deleted.
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct DeleteIdentity {
    pub identity: Identity,
    /// The caller's `If-Match` condition.
    pub precondition: Precondition,
}

/// The result of a deletion.
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct Deleted {
    /// The identity as it was.
    pub record: IdentityRecord,
    /// The sessions that the deletion ended: the device's own first.
    pub ended: Vec<EndedSession>,
}

impl DeleteIdentity {
    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<Deleted, Stop> {
        let mut record = context.existing(&self.identity)?;
        if !self.precondition.allows(Some(record.etag)) {
            return Err(Rejection::PreconditionFailed.into());
        }
        if record.identity.is_module() {
            context.check_not_moving(&record)?;
        }
        let mut ended = Vec::new();
        ended.extend(context.end_session(&mut record, DetachReason::Revoked)?);
        remove(&record, context)?;
        if record.identity.is_module() {
            context.row.modules -= 1;
            return Ok(Deleted { record, ended });
        }
        if context.rules.ends_uploads_with_device {
            FileRows::open(&mut context.tx)?.end_uploads_of(&Uploader {
                device: record.identity.device.clone(),
                generation: record.generation,
            })?;
        }
        context.row.devices -= 1;
        context.row.disabled_devices -= u64::from(!record.is_enabled());
        for mut module in context.modules(&record.identity.device)? {
            ended.extend(context.end_session(&mut module, DetachReason::Revoked)?);
            remove(&module, context)?;
            context.row.modules -= 1;
            // The will of a plain MQTT client may have been retained just now.
            context.delete_retained_of(&record.identity.device)?;
        }
        Ok(Deleted { record, ended })
    }
}

/// Removes an identity's rows.
pub(super) fn remove(
    record: &IdentityRecord,
    context: &mut Context<'_>,
) -> Result<(), PartitionError> {
    let identity = &record.identity;
    let twin = context.twin(identity)?;
    context.announce_lifecycle(record, false, twin.view())?;
    context.record_deleted_twin(identity, &twin.view());
    context.tx.delete(IDENTITY, &identity_key(identity));
    context.delete_twin(identity)?;
    context.put_configurations(identity, &[])?;
    context.delete_entries_of(record)?;
    context.record_change(identity);
    context.drop_queue(identity)
}
