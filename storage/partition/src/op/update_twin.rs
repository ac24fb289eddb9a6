//! Changes a twin's tags and desired properties.

use roost_model::twin::{ChangeNotice, SectionChange, TwinLimits, TwinUpdate, TwinUpdateError};
use roost_model::{Identity, IdentityRecord, Precondition, Twin};

use crate::context::{Context, Stop};
use crate::desired_change::DesiredChange;
use crate::error::PartitionError;
use crate::rejection::Rejection;

/// Updates tags and desired properties atomically. A no-op if both are absent.
///
/// Fails with [`Rejection::DeviceNotFound`], [`Rejection::ModuleNotFound`], [`Rejection::TwinChanged`],
/// [`Rejection::TwinTooLarge`] and [`Rejection::Moving`].
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct UpdateTwin {
    /// The owner of the twin.
    pub identity: Identity,
    /// The caller's `If-Match` condition on the twin's entity tag.
    pub precondition: Precondition,
    /// Whether the change event reports a replacement instead of an update.
    pub replace: bool,
    pub tags: Option<SectionChange>,
    pub desired: Option<SectionChange>,
    pub limits: TwinLimits,
}

/// The result of an update.
#[derive(Debug, Clone, PartialEq)]
pub struct TwinUpdated {
    /// The owner of the twin.
    pub record: IdentityRecord,
    /// The twin as it is now.
    pub twin: Twin,
    /// The device's notification, if the desired properties were touched.
    pub desired: Option<DesiredChange>,
}

impl UpdateTwin {
    pub(crate) fn size_hint(&self) -> usize {
        let changes = [&self.tags, &self.desired].into_iter().flatten();
        changes.map(SectionChange::encoded_len).sum()
    }

    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<TwinUpdated, Stop> {
        let record = context.existing(&self.identity)?;
        let before = context.twin(&self.identity)?;
        let old = before.view();
        if !self.precondition.allows(Some(old.etag)) {
            return Err(Rejection::TwinChanged.into());
        }
        let update = TwinUpdate {
            tags: self.tags,
            desired: self.desired,
            reported: None,
        };
        if update.is_empty() {
            return Ok(TwinUpdated {
                record,
                twin: before,
                desired: None,
            });
        }
        context.check_not_moving(&record)?;
        let update = context
            .with_handover(&self.identity, (&update, &old), true)
            .unwrap_or(update);
        let updated = update
            .apply(&old, context.at, self.limits)
            .map_err(map_update_error)?;
        let twin = context.updated_twin(updated.bytes)?;
        let new = twin.view();
        debug_assert_eq!(new.version, old.version.saturating_add(1));
        debug_assert!(new.desired_version >= old.desired_version);
        debug_assert_eq!(new.reported_version, old.reported_version);
        let notice = ChangeNotice {
            version: new.version,
            tags: updated.tags.as_deref(),
            desired: updated
                .desired
                .as_deref()
                .map(|patch| (patch, new.desired_version)),
            reported: None,
            at: context.at,
        };
        context.expire_former_messages(&self.identity, [&old, &new])?;
        context.keep_past_twin(&self.identity, &twin.view())?;
        context.announce_twin_change(&record, self.replace, &notice)?;
        context.put_twin(&self.identity, &twin)?;
        let desired = updated.desired.map(|patch| DesiredChange {
            version: new.desired_version,
            patch: updated.replaced.unwrap_or_else(|| patch.into_owned()),
        });
        if let Some(change) = &desired {
            context.buffer_desired_change(&self.identity, old.desired_version, change);
        }
        Ok(TwinUpdated {
            record,
            desired,
            twin,
        })
    }
}

/// Maps an oversized twin to a rejection, and a corrupt one to a fatal error.
pub(super) fn map_update_error(error: TwinUpdateError) -> Stop {
    match error {
        TwinUpdateError::TooLarge(refused) => Rejection::TwinTooLarge(refused.section).into(),
        TwinUpdateError::Invalid(error) => PartitionError::row("twin", error).into(),
    }
}
