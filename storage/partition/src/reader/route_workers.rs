//! The progress of route workers.

use std::ops::Range;

use roost_model::SequenceNumber;
use roost_model::routing::{RouteWorkerId, SetAside};

use super::Reader;
use crate::error::PartitionError;
use crate::table::PARTITION;
use crate::table::route_worker::{self, StoredRouteWorker};

impl Reader {
    /// Returns the state of every route worker, ordered by id.
    ///
    /// # Errors
    /// Fails on a database error or a corrupt row.
    pub fn route_workers(&self) -> Result<Vec<StoredRouteWorker>, PartitionError> {
        self.read(|rows, _| StoredRouteWorker::all(rows))
    }

    /// Returns a route worker's first dead letters in `range`, skipping those whose events were trimmed.
    ///
    /// # Errors
    /// Fails on a database error or a corrupt row.
    pub fn route_dead_letters(
        &self,
        id: RouteWorkerId,
        range: Range<SequenceNumber>,
        limit: usize,
    ) -> Result<Vec<SetAside>, PartitionError> {
        self.read(|rows, partition_row| {
            let from = range.start.max(partition_row.begin);
            let [from, to] = [from, range.end.max(from)]
                .map(|sequence| route_worker::dead_letter_suffix(id, sequence));
            let found = rows.scan(PARTITION, &from, &to).take(limit);
            found
                .map(|row| {
                    let (_, value) = row?;
                    route_worker::decode_dead_letter(&value)
                })
                .collect()
        })
    }
}
