//! Joins a base that has no events with the [staged events](crate::event_copy) of the same history.

use roost_engine::{Batch, GroupId, StateStore};

use super::PartitionBackup;
use crate::error::PartitionError;
use crate::table::prefix::{Prefix, is_stream_row};
use crate::table::rows::Rows;
use crate::table::staged::StagedEvents;
use crate::table::{BASE_TABLES, pointer, window};

/// Rows are written and flushed in steps of this size, because only a flush reports a full disk.
const STEP_BYTES: usize = 32 << 20;

impl PartitionBackup {
    /// Copies the rows that were written to `source` to the erased and closed `group`, whose staged events become their
    /// stream. The last of those must have been copied after the rows were read. Opening the group deletes the surplus.
    ///
    /// # Errors
    /// Events are missing that replay needs, or the database fails. The events can still be reused.
    pub fn join_staged_events(
        &mut self,
        store: &StateStore,
        source: GroupId,
        group: GroupId,
    ) -> Result<(), PartitionError> {
        let row = self.row;
        let staged =
            StagedEvents::read(store, group)?.ok_or(PartitionError::EventMissing(row.begin))?;
        let end = self.tail_start();
        self.received = staged.range.start.max(row.begin).min(end)..staged.range.end.min(end);
        if !self.missing_events().is_empty() || !self.is_exact() {
            return Err(PartitionError::EventMissing(
                self.received.end.min(row.sessions_written_at),
            ));
        }
        let source = Rows::current(store, source)?;
        let mut target = Rows::current(store, group)?;
        target.prefix =
            Prefix::new(group, target.prefix.copy().saturating_add(1)).with_stream(staged.copy);
        let (mut batch, mut bytes) = (Batch::default(), 0);
        for table in BASE_TABLES {
            for found in source.scan_from(table, &[]) {
                let (suffix, value) = found?;
                if !is_stream_row(table, &suffix) {
                    batch.put(table, &target.key(table, &suffix), &value);
                    bytes += suffix.len() + value.len();
                }
                if bytes >= STEP_BYTES {
                    store.write(std::mem::take(&mut batch))?;
                    store.flush()?;
                    bytes = 0;
                }
            }
        }
        window::retain(&target, row.begin, row.sessions_written_at, &mut batch)?;
        pointer::put(&mut batch, target.prefix);
        StagedEvents::put(&mut batch, group, None);
        store.write(batch)?;
        self.trim_to_received_events(store, group)
    }
}
