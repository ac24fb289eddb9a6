//! The twin in a line of an import.

use std::borrow::Cow;

use roost_model::twin::{ChangeNotice, Patch, SectionChange, TwinLimits, TwinUpdate};
use roost_model::{IdentityRecord, Precondition, Twin, TwinRef};

use super::update_twin::map_update_error;
use crate::context::{Context, Stop};
use crate::desired_change::DesiredChange;
use crate::error::PartitionError;
use crate::rejection::Rejection;

/// The twin of an imported identity. Absent sections stay unchanged.
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct ImportedTwin {
    /// The condition on the entity tag of an existing twin.
    pub precondition: Precondition,
    /// The changes to the twin, which may include reported properties.
    pub update: TwinUpdate,
    pub limits: TwinLimits,
}

/// The updated twin, computed but not yet stored.
pub(super) struct Prepared<'p> {
    twin: Twin,
    /// `$version` of the desired properties before the import.
    from: u64,
    tags: Option<Cow<'p, Patch>>,
    desired: Option<Cow<'p, Patch>>,
    reported: Option<Cow<'p, Patch>>,
    replaced: Option<Patch>,
    /// Whether the event reports a patch.
    is_merge: bool,
}

impl ImportedTwin {
    pub(crate) fn size_hint(&self) -> usize {
        let TwinUpdate {
            tags,
            desired,
            reported,
        } = &self.update;
        let changes = [tags, desired, reported].into_iter().flatten();
        changes.map(|change| change.encoded_len()).sum()
    }

    /// Computes the new twin from `before`, which is `None` for a new identity. Fails with
    /// [`Rejection::TwinTooLarge`].
    pub(super) fn prepare(
        &self,
        before: Option<TwinRef<'_>>,
        context: &Context<'_>,
    ) -> Result<Prepared<'_>, Stop> {
        let updated = match &before {
            Some(before) => self.update.apply(before, context.at, self.limits),
            None => self.update.create(context.at, self.limits),
        };
        let updated = updated.map_err(map_update_error)?;
        let before = before.unwrap_or(TwinRef::NEW);
        Ok(Prepared {
            twin: context.updated_twin(updated.bytes)?,
            from: before.desired_version,
            tags: updated.tags,
            desired: updated.desired,
            reported: updated.reported,
            replaced: updated.replaced,
            is_merge: context.rules.announces_merges
                && matches!(self.update.tags, Some(SectionChange::Merge(_))),
        })
    }
}

impl Prepared<'_> {
    pub(super) fn view(&self) -> TwinRef<'_> {
        self.twin.view()
    }

    /// Stores a new identity's twin, unless it equals the default.
    pub(super) fn store_new(
        self,
        record: &IdentityRecord,
        context: &mut Context<'_>,
    ) -> Result<(), PartitionError> {
        let twin = self.twin.view();
        let versions = (twin.desired_version, twin.reported_version);
        let is_default = versions == (1, 1)
            && twin.tags.is_empty()
            && twin.desired.is_empty()
            && twin.reported.is_empty();
        if !is_default {
            context.put_twin(&record.identity, &self.twin)?;
        }
        Ok(())
    }

    /// Replaces the stored twin and emits the change event. Returns the device's notification.
    pub(super) fn store(
        self,
        record: &IdentityRecord,
        context: &mut Context<'_>,
    ) -> Result<Option<DesiredChange>, PartitionError> {
        let new = self.twin.view();
        let desired_version = new.desired_version;
        let reported_version = new.reported_version;
        let notice = ChangeNotice {
            version: new.version,
            tags: self.tags.as_deref(),
            desired: self
                .desired
                .as_deref()
                .map(|patch| (patch, desired_version)),
            reported: self
                .reported
                .as_deref()
                .map(|patch| (patch, reported_version)),
            at: context.at,
        };
        context.keep_past_twin(&record.identity, &new)?;
        context.announce_twin_change(record, !self.is_merge, &notice)?;
        context.put_twin(&record.identity, &self.twin)?;
        let change = self.desired.map(|patch| DesiredChange {
            version: desired_version,
            patch: self.replaced.unwrap_or_else(|| patch.into_owned()),
        });
        if let Some(change) = &change {
            context.buffer_desired_change(&record.identity, self.from, change);
            context.invalidate_configurations(&record.identity)?;
        }
        Ok(change)
    }
}

/// Refuses a twin that has changed since its tag was read.
pub(super) fn check_etag(imported: &ImportedTwin, before: TwinRef<'_>) -> Result<(), Rejection> {
    if imported.precondition.allows(Some(before.etag)) {
        Ok(())
    } else {
        Err(Rejection::TwinChanged)
    }
}
