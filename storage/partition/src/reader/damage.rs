//! Reads for the [`repair`] of damaged files of events.

use std::ops::Range;
use std::path::Path;

use bytes::Bytes;
use roost_engine::DamagedFile;
use roost_model::SequenceNumber;

use super::Reader;
use crate::error::PartitionError;
use crate::repair::{self, EventRepair};
use crate::salvage::{self, LostEvents};
use crate::shared::Published;
use crate::table::rows::Rows;

impl Reader {
    /// Begins to repair a file in the directory `staging`. Returns `None` unless it holds this replica's events.
    ///
    /// # Errors
    /// Fails on a file error.
    pub fn repair_events(
        &self,
        file: &DamagedFile,
        staging: &Path,
    ) -> Result<Option<EventRepair>, PartitionError> {
        EventRepair::begin(&self.store, &self.shared, file, staging)
    }

    /// Returns whether the file has events that the replica reads when it is opened, to restore the progress of its sessions.
    /// After [`WriteSessions`](crate::WriteSessions), it reads none of the earlier events.
    pub fn needs_to_open(&self, file: &DamagedFile) -> bool {
        repair::events_in(&self.shared, file)
            .is_some_and(|events| events.end > self.row().sessions_written_at)
    }

    /// Returns whether the replica was [opened](crate::Partition::open_damaged) without the progress of a session that
    /// is still attached.
    pub fn lacks_session_progress(&self) -> bool {
        self.shared.sessions.read().allows_gaps()
    }

    /// Returns the events of a file that cannot be read. Reads all of them.
    ///
    /// # Errors
    /// Fails on a database error, or if some of the events are trimmed meanwhile.
    pub fn lost_events(&self, file: &DamagedFile) -> Result<Vec<LostEvents>, PartitionError> {
        let events = repair::events_in(&self.shared, file).unwrap_or_default();
        self.salvage(events, |_, _| Ok(()))
    }

    /// Completes a repair with this replica's own events, and with gaps for those that it returns. The repair may be
    /// installed only if the replica has no peers, and does not [need the file](Reader::needs_to_open).
    ///
    /// # Errors
    /// As [`Reader::lost_events`].
    pub fn salvage_into(
        &self,
        repair: &mut EventRepair,
    ) -> Result<Vec<LostEvents>, PartitionError> {
        self.salvage(repair.missing(), |suffix, value| {
            repair.push_row(suffix, &value)
        })
    }

    fn salvage(
        &self,
        events: Range<SequenceNumber>,
        visit: impl FnMut(&[u8], Bytes) -> Result<(), PartitionError>,
    ) -> Result<Vec<LostEvents>, PartitionError> {
        let Published { prefix, row } = self.shared.published();
        let store = self.store.clone();
        salvage::read_rows(&self.stream(&Rows { store, prefix }, &row), events, visit)
    }
}
