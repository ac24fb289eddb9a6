//! Finds damaged files of events, and replaces each with the same rows from another replica.

use std::ops::Range;
use std::path::Path;

use bytes::Bytes;
use roost_engine::{DamagedFile, FileRepair, GroupId, StateStore};
use roost_model::{PartitionId, SequenceNumber};

use crate::chunk;
use crate::error::PartitionError;
use crate::shared::{Published, Shared};
use crate::table::partition_row::PartitionRow;
use crate::table::prefix::Prefix;
use crate::table::rows::Rows;
use crate::table::{EVENT, event};

/// Reads a replica's events, so that any damage is among [`StateStore::damaged_files`]. Blocks. Cached blocks are not
/// verified again; see [`StateStore::clear_block_cache`].
///
/// If all events are staged, they were read before they were kept, or have just been written. Only known damage counts
/// then, so that the rounds of a large copy do not read it again and again.
///
/// # Errors
/// Fails if a block is damaged or cannot be read, or if events are known to be missing.
pub fn check_events(
    store: &StateStore,
    group: GroupId,
    id: PartitionId,
) -> Result<(), PartitionError> {
    let [first, last] = [0, u32::MAX].map(|copy| Prefix::new(group, copy).start());
    let row = PartitionRow::read(&Rows::current(store, group)?, id)?;
    let is_own = |file: &DamagedFile| (&first[..]..=&last[..]).contains(&&file.first_key[..]);
    let mut damaged = store.damaged_files();
    damaged.retain(is_own);
    if let Some(file) = damaged.iter().find(|file| file.is_removed) {
        let suffix = file.first_key.get(Prefix::LEN..).unwrap_or_default();
        return Err(PartitionError::EventMissing(event::sequence_of(suffix)));
    }
    if row.begin < row.next || !damaged.is_empty() {
        store.check_range(EVENT, &first, &last)?;
    }
    Ok(())
}

/// Collects the retained events of a damaged file.
#[derive(Debug)]
pub struct EventRepair {
    file: FileRepair,
    prefix: Prefix,
    missing: Range<SequenceNumber>,
}

/// Returns the retained events of a file, or `None` unless all its rows are this replica's events, retained or trimmed.
pub(crate) fn events_in(shared: &Shared, file: &DamagedFile) -> Option<Range<SequenceNumber>> {
    let Published { prefix, row } = shared.published();
    let prefix = prefix.stream();
    let end = prefix.key(&event::suffix(shared.tail().start_or(row.next)));
    let sequence_of = |key: &[u8]| event::sequence_of(prefix.suffix(key));
    (file.first_key[..] >= prefix.start()[..] && file.last_key < end)
        .then(|| sequence_of(&file.first_key).max(row.begin)..sequence_of(&file.last_key).next())
}

impl EventRepair {
    /// Returns `None` if [`events_in`] does.
    pub(crate) fn begin(
        store: &StateStore,
        shared: &Shared,
        file: &DamagedFile,
        staging: &Path,
    ) -> Result<Option<Self>, PartitionError> {
        let prefix = shared.published().prefix.stream();
        let Some(missing) = events_in(shared, file) else {
            return Ok(None);
        };
        Ok(Some(Self {
            file: store.repair_file(file, staging)?,
            prefix,
            missing,
        }))
    }

    /// Returns the events that are still needed.
    pub fn missing(&self) -> Range<SequenceNumber> {
        self.missing.clone()
    }

    /// Adds a page of [`Reader::backup_events`](crate::Reader::backup_events).
    ///
    /// # Errors
    /// Fails if the page does not begin with the first missing event, or on a file error.
    pub fn push(&mut self, mut page: Bytes) -> Result<(), PartitionError> {
        while let Some((_, suffix, value)) = chunk::take_row(&mut page)? {
            self.push_row(&suffix, &value)?;
        }
        Ok(())
    }

    pub(crate) fn push_row(&mut self, suffix: &[u8], value: &[u8]) -> Result<(), PartitionError> {
        event::advance(&mut self.missing.start, suffix, value)?;
        Ok(self.file.put(&self.prefix.key(suffix), value)?)
    }

    /// Replaces the file. Returns `false`, and can be repeated, if an open view prevents that.
    ///
    /// # Errors
    /// Fails if events are missing, or on a database error.
    pub fn install(&mut self) -> Result<bool, PartitionError> {
        if !self.missing.is_empty() {
            return Err(PartitionError::EventMissing(self.missing.start));
        }
        Ok(self.file.install()?)
    }
}
