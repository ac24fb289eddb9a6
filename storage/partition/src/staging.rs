//! Tracks a replica's [staged events](crate::event_copy), and deletes the rows that are neither current nor staged.

use std::sync::{Arc, OnceLock, Weak};

use roost_engine::Batch;
use roost_model::SequenceNumber;

use crate::error::{PartitionError, SnapshotError};
use crate::position::Position;
use crate::read_view::ReadView;
use crate::table::partition_row::PartitionRow;
use crate::table::prefix::{self, Prefix};
use crate::table::rows::Rows;
use crate::table::staged::StagedEvents;
use crate::table::tail::Tail;
use crate::table::{EVENT, PARTITION, PARTITION_TABLES, event, window};

/// An import's permission to stage events. It holds the snapshot's position once the import is complete.
pub(crate) type Claim = Arc<OnceLock<Option<Position>>>;

#[derive(Debug, Default)]
pub(crate) struct Staging {
    pub(crate) events: Option<StagedEvents>,
    /// Whether the replica has been closed. Its imports may outlive it.
    pub(crate) is_closed: bool,
    claim: Weak<OnceLock<Option<Position>>>,
}

impl Staging {
    pub(crate) fn read(rows: &Rows) -> Result<Self, PartitionError> {
        Ok(Self {
            events: StagedEvents::read(&rows.store, rows.prefix.group())?,
            ..Self::default()
        })
    }

    /// Returns a new claim, which replaces any other.
    pub(crate) fn claim(&mut self) -> Claim {
        let claim = Claim::default();
        self.claim = Arc::downgrade(&claim);
        claim
    }

    pub(crate) fn check(&self, claim: &Claim) -> Result<(), SnapshotError> {
        let is_valid = !self.is_closed && self.claim.ptr_eq(&Arc::downgrade(claim));
        is_valid.then_some(()).ok_or(SnapshotError::Stale)
    }

    /// Returns whether a complete snapshot waits to be adopted.
    pub(crate) fn is_complete(&self) -> bool {
        self.claim
            .upgrade()
            .is_some_and(|claim| claim.get().is_some())
    }

    /// Returns whether a complete snapshot includes the entry. Applying it then writes only rows that are staged anyway.
    pub(crate) fn includes(&self, entry: Position) -> bool {
        let snapshot = self.claim.upgrade().and_then(|claim| *claim.get()?);
        snapshot.is_some_and(|last| entry.term <= last.term && entry.index <= last.index)
    }

    /// Returns the events from which a copy can continue.
    pub(crate) fn held(
        &self,
        rows: &Rows,
        row: &PartitionRow,
    ) -> Result<StagedEvents, PartitionError> {
        let copy = rows.prefix.stream().copy();
        let end = match self
            .events
            .clone()
            .filter(|staged| !staged.range.is_empty())
        {
            Some(staged) if staged.copy != copy => return Ok(staged),
            Some(staged) => staged.range.end,
            None => tail_start(rows, row)?,
        };
        Ok(StagedEvents {
            copy,
            range: row.begin..end,
        })
    }

    /// Returns a view of the held events, and the end of the replica's own events if they are among them.
    pub(crate) fn view(
        &self,
        rows: &Rows,
        row: &PartitionRow,
    ) -> Result<(ReadView, Option<SequenceNumber>), PartitionError> {
        let held = self.held(rows, row)?;
        let prefix = rows.prefix.with_stream(held.copy);
        let own_end = (prefix == rows.prefix).then_some(tail_start(rows, row)?);
        let view = ReadView::new(rows.store.view(), prefix, row.partition)?;
        Ok((view.with_events(held.range), own_end))
    }

    /// Deletes the staged events, if there are any.
    pub(crate) fn discard(
        &mut self,
        rows: &Rows,
        row: &PartitionRow,
    ) -> Result<(), PartitionError> {
        if self.events.is_some() {
            self.replace(rows, row, None, false)?;
        }
        Ok(())
    }

    /// Reduces the staged events to `kept`, and ends the claim on them. See [`Staging::clear_unused`] for `drop_files`.
    pub(crate) fn replace(
        &mut self,
        rows: &Rows,
        row: &PartitionRow,
        kept: Option<StagedEvents>,
        drop_files: bool,
    ) -> Result<(), PartitionError> {
        let mut batch = Batch::default();
        let mut own_end = row.sessions_written_at;
        if let Some(kept) = &kept {
            // A window that ends with the kept events is sent again, if the sender has it.
            let end = SequenceNumber(kept.range.end.get().saturating_sub(1));
            let prefix = rows.prefix.with_stream(kept.copy);
            if prefix == rows.prefix {
                own_end = own_end.max(end);
            } else {
                let store = rows.store.clone();
                window::retain(&Rows { store, prefix }, kept.range.start, end, &mut batch)?;
            }
        }
        window::retain(rows, row.begin, own_end, &mut batch)?;
        StagedEvents::put(&mut batch, rows.prefix.group(), kept.as_ref());
        rows.store.write(batch)?;
        self.claim = Weak::new();
        let old = std::mem::replace(&mut self.events, kept);
        self.clear_unused(rows, row, drop_files)?;
        // Events of another history may get the same keys. The deleted ones must not reappear if their tombstone is lost
        // with a damaged file.
        if let Some((old, kept)) = old.zip(self.events.as_ref())
            && drop_files
            && old.copy == kept.copy
            && kept.range.end < old.range.end
        {
            let stream = Prefix::new(rows.prefix.group(), old.copy);
            let from = stream.key(&event::suffix(kept.range.end));
            rows.store.compact(EVENT, &from, &stream.end())?;
        }
        Ok(())
    }

    /// Deletes the group's rows that are neither current nor staged, such as other copies and trimmed events.
    ///
    /// If `drop_files` is set, first drops whole files; pass `false` while a view may need them. The tombstone is written
    /// afterwards, because a dropped file may have held the tombstone for rows in another file.
    pub(crate) fn clear_unused(
        &self,
        rows: &Rows,
        row: &PartitionRow,
        drop_files: bool,
    ) -> Result<(), PartitionError> {
        let Rows { store, prefix } = rows;
        let group = prefix.group();
        let staged = self
            .events
            .iter()
            .map(|staged| (Prefix::new(group, staged.copy), staged.range.clone()));
        let own = row.begin..tail_start(rows, row)?;
        let streams = Vec::from_iter(staged.chain([(prefix.stream(), own)]));
        let end = prefix::group_end(group).to_vec();
        let mut batch = Batch::default();
        for table in PARTITION_TABLES {
            let mut used = vec![end.clone()..end.clone()];
            used.extend(prefix.key_ranges(table, &[], false));
            used.extend(streams.iter().filter_map(|(stream, events)| {
                let key = |sequence| stream.key(&event::suffix(sequence));
                match table {
                    EVENT => Some(key(events.start)..key(events.end)),
                    PARTITION => {
                        Some(stream.key(&[prefix::INDEX_TAG])..stream.key(&[prefix::INDEX_TAG + 1]))
                    }
                    _ => None,
                }
            }));
            used.sort_by(|left, right| left.start.cmp(&right.start));
            let mut from = Prefix::new(group, 0).start().to_vec();
            for range in used {
                store
                    .forget_missing_rows(table, |key| (&from[..]..&range.start[..]).contains(&key));
                // The first block may be damaged, which must not keep the replica from opening.
                if store.first_from(table, &from, &range.start) != Ok(None) {
                    if drop_files {
                        // Otherwise a crash could undo the write that made these rows obsolete.
                        store.flush()?;
                        store.drop_files_in_range(table, &from, &range.start)?;
                    }
                    batch.delete_range(table, &from, &range.start);
                }
                from = from.max(range.end);
            }
        }
        if !batch.is_empty() {
            store.write(batch)?;
        }
        Ok(())
    }
}

/// Returns where the replica's own rows end in the table of events, and where staged ones would begin.
fn tail_start(rows: &Rows, row: &PartitionRow) -> Result<SequenceNumber, PartitionError> {
    Ok(Tail::read(rows, row)?.start_or(row.next))
}
