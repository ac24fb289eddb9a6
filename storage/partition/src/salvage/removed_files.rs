//! Copies the readable events of damaged files that the store has removed, and finds those that are missing.

use std::ops::{Range, RangeInclusive};

use roost_engine::{DamagedFile, GroupId, StateStore};
use roost_model::{PartitionId, SequenceNumber};

use super::read_rows;
use crate::error::PartitionError;
use crate::staging::Staging;
use crate::table::partition_row::PartitionRow;
use crate::table::rows::Rows;
use crate::table::stream::Stream;
use crate::table::{EVENT, PARTITION, event, prefix};

/// Completes the opening of a store, before any of its replicas is opened. Afterwards, missing events are among
/// [`StateStore::damaged_files`].
///
/// After a removal, it reads all retained events between the file's first and last key. For a newly flushed file of a hub
/// with several partitions, those are most of the hub's events.
///
/// # Errors
/// Fails on a database error or corrupt rows.
pub fn recover_removed_events(
    store: &StateStore,
    partition_of: impl Fn(GroupId) -> Option<PartitionId>,
) -> Result<(), PartitionError> {
    store.recover_removed_rows(|file, previous| {
        let mut missing = Vec::new();
        let mut from = file.first_key.get(..4).unwrap_or_default().to_vec();
        while let Some((key, _)) = store.first_from(PARTITION, &from, &[0xff; 5])?
            && let Some(group) = key.first_chunk().filter(|it| it[..] <= file.last_key[..])
        {
            let group = GroupId(u32::from_be_bytes(*group));
            if let Some(id) = partition_of(group) {
                missing.extend(recover(&Rows::current(store, group)?, id, file, previous)?);
            }
            from = prefix::group_end(group).to_vec();
        }
        Ok(missing)
    })
}

/// Returns the keys of a replica's events that are missing within those of `file`.
fn recover(
    rows: &Rows,
    id: PartitionId,
    file: &DamagedFile,
    previous: Option<&StateStore>,
) -> Result<Vec<RangeInclusive<Vec<u8>>>, PartitionError> {
    let row = PartitionRow::read(rows, id)?;
    let stream = Stream::open(rows, &row)?;
    let mut missing = unreadable(&stream, retained_within(&stream, file));
    if let Some(previous) = previous {
        // They are sent again.
        Staging::read(rows)?.discard(rows, &row)?;
        let old = Rows {
            store: previous.clone(),
            prefix: rows.prefix,
        };
        let old_stream = Stream {
            rows: &old,
            row: &row,
            tail: stream.tail.clone(),
        };
        for events in std::mem::take(&mut missing) {
            let mut written = Ok(());
            // The events that this does not reach stay missing.
            let _ = read_rows(&old_stream, events.clone(), |suffix, value| {
                if old.get(EVENT, suffix).is_ok_and(|stored| stored.is_some()) {
                    written = rows.put(EVENT, suffix, &value);
                }
                written.clone()
            });
            written?;
            missing.extend(unreadable(&stream, events));
        }
    }
    let key = |number| rows.key(EVENT, &event::suffix(SequenceNumber(number)));
    let keys = missing
        .iter()
        .map(|it| key(it.start.get())..=key(it.end.get() - 1));
    Ok(keys.collect())
}

/// Returns all of `events` if other damage hides which of them can be read.
fn unreadable(stream: &Stream<'_>, events: Range<SequenceNumber>) -> Vec<Range<SequenceNumber>> {
    match read_rows(stream, events.clone(), |_, _| Ok(())) {
        Ok(lost) => lost.into_iter().map(|lost| lost.events).collect(),
        Err(_) => Vec::from([events]),
    }
}

fn retained_within(stream: &Stream<'_>, file: &DamagedFile) -> Range<SequenceNumber> {
    let (prefix, begin) = (stream.rows.prefix.stream(), stream.row.begin);
    let end = stream.tail.start_or(stream.row.next);
    let position = |key: &[u8]| match key {
        key if key < &prefix.start()[..] => SequenceNumber::FIRST,
        key if key >= &prefix.end()[..] => end,
        key => event::sequence_of(prefix.suffix(key)).min(end),
    };
    let first = position(&file.first_key).max(begin);
    // The key of a tombstone need not be that of a row.
    let covering = event::row_of(stream.rows, begin, first);
    covering.map_or(first, |(header, _)| header.base_sequence)
        ..position(&file.last_key).next().min(end)
}
