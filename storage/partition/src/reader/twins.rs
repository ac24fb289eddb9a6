//! Reads twins and their recent changes.

use roost_model::{Identity, Twin, identity_key};

use super::Reader;
use crate::desired_change::DesiredChange;
use crate::error::PartitionError;
use crate::table::{self, TWIN};

impl Reader {
    /// Returns an identity's twin, or the default if none is stored. Does not check that the identity exists.
    ///
    /// # Errors
    /// Fails on a database error or a corrupt row.
    pub fn twin(&self, identity: &Identity) -> Result<Twin, PartitionError> {
        let key = identity_key(identity);
        let row = self.read(|rows, _| Ok(rows.get(TWIN, &key)?))?;
        row.map_or_else(|| Ok(Twin::default()), table::twin::decode)
    }

    /// Returns the desired-property changes after `version` in order, or `None` if any is missing. Reads an in-memory
    /// buffer that holds only recent changes of subscribed devices.
    pub fn desired_changes(&self, identity: &Identity, version: u64) -> Option<Vec<DesiredChange>> {
        let key = identity_key(identity);
        self.shared
            .desired_changes
            .read()
            .changes_after(&key, version)
    }
}
