//! Detects the sections that importing an exported twin would not change.

use super::document::TwinRef;
use super::update::{SectionChange, TwinUpdate};
use super::view::ObjectRef;

impl TwinUpdate {
    /// Whether it puts a section back as it was exported.
    pub fn is_of_export(&self) -> bool {
        let mut properties = [&self.desired, &self.reported].into_iter().flatten();
        properties.any(|change| matches!(change, SectionChange::Restore(_)))
    }

    /// Leaves out the sections of an exported twin that `twin` has as they were exported. They would count as
    /// changed otherwise, and devices and back ends would be notified of a new `$version` with nothing new in
    /// it.
    ///
    /// An update that is not of an exported twin stays as it is: every ordinary write increments the
    /// section's version.
    pub fn leave_out_unchanged(&mut self, twin: &TwinRef<'_>) {
        if !self.is_of_export() {
            return;
        }
        // An export says nothing of when tags were changed.
        self.tags.take_if(
            |tags| matches!(tags, SectionChange::Replace(patch) if patch.view() == twin.tags),
        );
        self.desired
            .take_if(|desired| is_so(desired, twin.desired, twin.desired_version));
        self.reported
            .take_if(|reported| is_so(reported, twin.reported, twin.reported_version));
    }
}

/// Whether a section is the restored one, with its version and the moments of all changes.
fn is_so(change: &SectionChange, now: ObjectRef<'_>, version: u64) -> bool {
    let SectionChange::Restore(section) = change else {
        return false;
    };
    let exported = section.view();
    section.version() == version && exported.stamp == now.stamp && exported.body == now.body
}
