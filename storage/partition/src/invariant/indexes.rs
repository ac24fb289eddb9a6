//! Checks that each index has a row for every twin with a primitive at the indexed path, and no other rows.

use std::collections::BTreeSet;

use roost_model::TwinRef;

use super::Findings;
use crate::error::PartitionError;
use crate::index::{self, Catalog, Progress};
use crate::reader::Reader;
use crate::table::{INDEX, TWIN};

pub(super) fn check(reader: &Reader, findings: &mut Findings) -> Result<(), PartitionError> {
    let (catalog, mut entries, twins) = reader.read(|rows, _| {
        let suffixes = rows
            .scan_from(INDEX, &[1])
            .map(|row| Ok(row?.0.into_vec()))
            .collect::<Result<BTreeSet<_>, PartitionError>>()?;
        let twins = rows.scan_from(TWIN, &[]).collect::<Result<Vec<_>, _>>()?;
        Ok((Catalog::read(rows)?, suffixes, twins))
    })?;
    for index in &catalog.indexes {
        for (key, bytes) in &twins {
            let twin = TwinRef::parse(bytes).map_err(|error| PartitionError::row("twin", error))?;
            let Some(suffix) = index::entry_of(index.id, &index.path, &twin, key) else {
                continue;
            };
            let is_indexed = entries.remove(&suffix);
            let is_expected = match &index.progress {
                Progress::UpTo(done) => **key <= **done,
                Progress::Built => true,
            };
            findings.require(
                is_indexed || !is_expected,
                "an index has every twin",
                || format!("{} of {}", index.path, String::from_utf8_lossy(key)),
            );
        }
    }
    findings.require(entries.is_empty(), "every index row matches a twin", || {
        format!("{entries:?}")
    });
    Ok(())
}
