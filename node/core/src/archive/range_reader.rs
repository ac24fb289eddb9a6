//! Reads the events of a base from one of its ranges.

use std::path::Path;

use anyhow::Context;
use roost_model::PartitionId;

use super::event_range::EventRange;
use super::object::{Object, decode};
use super::store::Archive;
use crate::backup::{Backup, Found, FrameReader, page};

pub(super) const RANGE_REMEDY: &str = "if the hub still has the events, delete the range and restart \
                                       `roost backup --follow`, which stores it again";

/// The context of an error that is caused by a range, rather than by the code that consumes it.
#[derive(Debug, thiserror::Error)]
#[error("cannot use {name}")]
pub(super) struct UnusableRange {
    pub(super) range: EventRange,
    name: String,
}

/// Adds the events of `range` to `base`, and passes them to `visit`. Omits those that had expired before the base.
pub(super) fn read_range(
    archive: &Archive,
    timeline: &str,
    range: EventRange,
    key: Option<&Path>,
    base: &mut Backup,
    mut visit: impl FnMut(Found) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let name = range.key(timeline);
    let unusable = || UnusableRange {
        range,
        name: name.clone(),
    };
    let partition = base
        .partitions
        .get_mut(usize::from(range.partition))
        .with_context(unusable)?;
    let object = Object::find(archive, &name).with_context(unusable)?;
    let input = decode(&object, key).with_context(unusable)?;
    let mut frames = FrameReader::new(input).with_context(unusable)?;
    while let Some(frame) = frames.next().with_context(unusable)? {
        let page = page::trim(&frame.payload, partition.missing_events().start);
        let rows = partition.read_events(page).with_context(unusable)?;
        if !rows.is_empty() {
            visit(Found::Rows(PartitionId(range.partition), rows))?;
        }
    }
    Ok(())
}
