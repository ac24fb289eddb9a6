//! Checks that the site's mode fits the log position and the slots.

use roost_model::document::SiteRecord;

use super::Findings;
use crate::error::PartitionError;
use crate::reader::Reader;
use crate::table::site::SiteMode;

pub(super) fn check(reader: &Reader, findings: &mut Findings) -> Result<(), PartitionError> {
    let mode = reader.site_mode()?;
    let slots = reader.slots()?;
    let index = reader.position().map(|last| last.index);
    let (holds, rule) = match mode {
        SiteMode::Active { start, .. } => (start <= index, "a promotion has been applied"),
        SiteMode::Promoting { start, .. } => (Some(start) <= index, "a promotion has been applied"),
        SiteMode::Forking { .. } => (slots.timeline.is_none(), "a fork has no timeline"),
        SiteMode::Following { applied: None, .. } => (
            slots.by_name.keys().all(|name| name == SiteRecord::SLOT),
            "a sealed log is retained only for the other site",
        ),
        SiteMode::Following { .. } | SiteMode::Stopped { .. } => (
            slots.by_name.is_empty(),
            "a following or stopped partition has no slots",
        ),
    };
    findings.require(holds, rule, || {
        format!("{mode:?} at entry {index:?} with {slots:?}")
    });
    Ok(())
}
