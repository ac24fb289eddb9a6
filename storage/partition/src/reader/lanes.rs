//! How far the endpoints of routes have come.

use super::Reader;
use crate::error::PartitionError;
use crate::table::lane::StoredLane;

impl Reader {
    /// All lanes, by id.
    ///
    /// # Errors
    /// A database error, a damaged row.
    pub fn lanes(&self) -> Result<Vec<StoredLane>, PartitionError> {
        self.read(|rows, _| StoredLane::all(rows))
    }
}
