//! Checks that the partition row has the right counts, and that no issued value exceeds its counter.

use std::collections::BTreeSet;

use roost_model::Identity;

use super::Findings;
use crate::error::PartitionError;
use crate::reader::Reader;

/// Checks that entity tags and generations are unique. That holds only among identities that were created in one
/// partition, so not after a restore with more partitions, or an import of another hub's generations.
pub(super) fn check_unique(reader: &Reader, findings: &mut Findings) -> Result<(), PartitionError> {
    let mut etags = BTreeSet::new();
    let mut generations = BTreeSet::new();
    for record in reader.identities(None, usize::MAX)? {
        let name = || record.identity.to_string();
        findings.require(etags.insert(record.etag), "entity tags are unique", name);
        findings.require(
            generations.insert(record.generation),
            "generations are unique",
            name,
        );
    }
    Ok(())
}

pub(super) fn check(reader: &Reader, findings: &mut Findings) -> Result<(), PartitionError> {
    let row = reader.row();
    let mut devices = 0;
    let mut disabled = 0;
    let mut modules = 0;
    for record in reader.identities(None, usize::MAX)? {
        let name = || record.identity.to_string();
        findings.require(
            record.etag <= row.last_etag,
            "entity tags do not exceed their counter",
            name,
        );
        findings.require(
            record.generation <= row.last_generation,
            "generations do not exceed their counter",
            name,
        );
        if record.identity.is_module() {
            modules += 1;
            let device = reader.identity(&Identity::device(record.identity.device.clone()))?;
            findings.require(device.is_some(), "a module has its device", name);
            findings.require(record.is_enabled(), "a module is enabled", name);
        } else {
            devices += 1;
            disabled += u64::from(!record.is_enabled());
        }
    }
    let counted = (row.devices, row.disabled_devices, row.modules);
    let actual = (devices, disabled, modules);
    findings.require(counted == actual, "identities are counted", || {
        format!("stored {counted:?}, actual {actual:?}")
    });
    Ok(())
}
