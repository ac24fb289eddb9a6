//! Detects updates that would leave a section as it is.

use super::document::{Twin, TwinRef};
use super::patch::Patch;
use super::update::{SectionChange, TwinLimits, TwinUpdate};
use super::view::ObjectRef;
use crate::Timestamp;

impl TwinRef<'_> {
    /// Returns whether merging `patches` into the reported properties, in order, would change none of their values.
    pub fn has_reported<'p>(
        &self,
        patches: impl IntoIterator<Item = &'p Patch>,
        limits: TwinLimits,
    ) -> bool {
        let merge = |twin: &TwinRef<'_>, patch: &Patch| {
            let update = TwinUpdate {
                reported: Some(SectionChange::Merge(patch.clone())),
                ..TwinUpdate::default()
            };
            let updated = update.apply(twin, Timestamp::NEVER, limits).ok()?;
            Twin::new(updated.bytes.into()).ok()
        };
        let mut patches = patches.into_iter();
        let Some(first) = patches.next() else {
            return true;
        };
        merge(self, first)
            .and_then(|twin| patches.try_fold(twin, |twin, patch| merge(&twin.view(), patch)))
            .is_some_and(|merged| merged.view().reported == self.reported)
    }
}

impl TwinUpdate {
    /// Returns whether the update restores an exported section.
    pub fn is_of_export(&self) -> bool {
        let mut properties = [&self.desired, &self.reported].into_iter().flatten();
        properties.any(|change| matches!(change, SectionChange::Restore(_)))
    }

    /// Drops the exported sections that `twin` already matches, so that devices and back ends are not notified of a new
    /// `$version` without changes.
    ///
    /// A no-op for other updates: every ordinary write increments the section's version.
    pub fn leave_out_unchanged(&mut self, twin: &TwinRef<'_>) {
        if !self.is_of_export() {
            return;
        }
        // Exported tags have no timestamps, so compare only values.
        self.tags.take_if(
            |tags| matches!(tags, SectionChange::Replace(patch) if patch.view() == twin.tags),
        );
        self.desired
            .take_if(|desired| is_unchanged(desired, twin.desired, twin.desired_version));
        self.reported
            .take_if(|reported| is_unchanged(reported, twin.reported, twin.reported_version));
    }
}

/// Returns whether `change` would restore exactly the current section, including its version and timestamps.
fn is_unchanged(change: &SectionChange, current: ObjectRef<'_>, version: u64) -> bool {
    let SectionChange::Restore(section) = change else {
        return false;
    };
    let exported = section.view();
    section.version() == version && exported.stamp == current.stamp && exported.body == current.body
}
