//! The partition row has the right counts, and no issued value exceeds its counter.

use std::collections::BTreeSet;

use roost_model::Identity;

use super::Findings;
use crate::error::PartitionError;
use crate::reader::Reader;

/// Holds only among identities that were created in one partition, so not after a restore with more partitions.
pub(super) fn check_unique(reader: &Reader, found: &mut Findings) -> Result<(), PartitionError> {
    let mut etags = BTreeSet::new();
    let mut generations = BTreeSet::new();
    for record in reader.identities(None, usize::MAX)? {
        let name = || record.identity.to_string();
        found.require(etags.insert(record.etag), "entity tags are unique", name);
        found.require(
            generations.insert(record.generation),
            "generations are unique",
            name,
        );
    }
    Ok(())
}

pub(super) fn check(reader: &Reader, found: &mut Findings) -> Result<(), PartitionError> {
    let row = reader.row();
    let mut devices = 0;
    let mut disabled = 0;
    let mut modules = 0;
    for record in reader.identities(None, usize::MAX)? {
        let name = || record.identity.to_string();
        found.require(
            record.etag <= row.last_etag,
            "entity tags are counted",
            name,
        );
        found.require(
            record.generation <= row.last_generation,
            "generations are counted",
            name,
        );
        if record.identity.is_module() {
            modules += 1;
            let device = reader.identity(&Identity::device(record.identity.device.clone()))?;
            found.require(device.is_some(), "a module has its device", name);
            found.require(record.is_enabled(), "a module is enabled", name);
        } else {
            devices += 1;
            disabled += u64::from(!record.is_enabled());
        }
    }
    let counted = (row.devices, row.disabled_devices, row.modules);
    let actual = (devices, disabled, modules);
    found.require(counted == actual, "identities are counted", || {
        format!("{counted:?} for {actual:?}")
    });
    Ok(())
}
