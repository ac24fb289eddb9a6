//! The outcome of an import.

use std::collections::BTreeSet;

use roost::output::one_line;

use super::causes::Causes;
use super::preview::Totals;

/// The result of an import.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Imported {
    /// Devices and modules processed, including failed ones.
    pub(crate) total: u64,
    /// The lines that failed and are in the file of errors.
    pub(crate) failed: u64,
    /// Failed lines that the hub counted but did not list.
    pub(crate) unlisted: u64,
    /// A summary of why lines failed.
    pub(crate) causes: Causes,
    /// Devices and modules for which the hub made keys, because the file had none.
    pub(crate) new_keys: u64,
    /// Devices and modules that the import deleted.
    pub(crate) deleted: u64,
    /// Lines that had no generation to keep.
    pub(crate) without_generation: u64,
    /// Why [`super::Generations::KeepIfAllowed`] fell back to new generations, if it did.
    pub(crate) generations_refusal: Option<&'static str>,
    /// Whether the file had one document per line.
    pub(crate) is_line_delimited: bool,
    /// Skipped parts of the file that do not describe devices.
    pub(crate) skipped_parts: Vec<String>,
    /// The totals, if this was a dry run.
    pub(crate) dry_run: Option<Totals>,
    /// Duplicate ids, rows that look like totals, and tags that differ from existing ones only by case.
    pub(crate) warnings: Vec<String>,
    /// The paths of the removed tags that no warning has named yet.
    pub(crate) removed_tags: BTreeSet<String>,
}

impl Imported {
    pub(super) fn warn_of_removed_tags(&mut self) {
        let paths = Vec::from_iter(std::mem::take(&mut self.removed_tags)).join(", ");
        if !paths.is_empty() {
            eprintln!(
                "warning: removed tags that the file omits: {}; --merge-tags keeps such tags",
                one_line(&paths)
            );
        }
    }
}
