//! How far the endpoints of routes have come.

use std::ops::Range;

use roost_model::SequenceNumber;
use roost_model::routing::{LaneId, SetAside};

use super::Reader;
use crate::error::PartitionError;
use crate::table::PARTITION;
use crate::table::lane::{self, StoredLane};

impl Reader {
    /// All lanes, by id.
    ///
    /// # Errors
    /// A database error, a damaged row.
    pub fn lanes(&self) -> Result<Vec<StoredLane>, PartitionError> {
        self.read(|rows, _| StoredLane::all(rows))
    }

    /// A lane's first dead letters in a range, among those whose events are still kept.
    ///
    /// # Errors
    /// A database error, a damaged row.
    pub fn lane_dead_letters(
        &self,
        id: LaneId,
        range: Range<SequenceNumber>,
        most: usize,
    ) -> Result<Vec<SetAside>, PartitionError> {
        self.read(|rows, row| {
            let from = range.start.max(row.begin);
            let [from, to] =
                [from, range.end.max(from)].map(|sequence| lane::dead_letter_tail(id, sequence));
            let found = rows.scan(PARTITION, &from, &to).take(most);
            found.map(|row| lane::decode_dead_letter(&row?.1)).collect()
        })
    }
}
