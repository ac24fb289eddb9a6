//! Loads a replica's in-memory state from disk.

use std::sync::Arc;

use roost_engine::{Batch, EngineError, GroupId, StateStore};
use roost_model::PartitionId;

use crate::error::PartitionError;
use crate::index::Catalog;
use crate::position::Applied;
use crate::sessions::Sessions;
use crate::table::partition_row::PartitionRow;
use crate::table::prefix::{self, Prefix};
use crate::table::rows::Rows;
use crate::table::site::SiteMode;
use crate::table::window::OpenWindow;
use crate::table::{self, PARTITION_TABLES, SESSION};

/// The desired properties version of a session loaded from disk, whose row does not store one. It never equals the
/// version last sent to the device, so the session is resynchronized when its node and the leader next compare
/// sessions.
const UNKNOWN_DESIRED_VERSION: u64 = 0;

/// A replica's in-memory state, as loaded from its rows.
pub(super) struct Loaded {
    pub(super) row: PartitionRow,
    pub(super) site: SiteMode,
    pub(super) applied: Applied,
    pub(super) sessions: Sessions,
    pub(super) open_window: OpenWindow,
    pub(super) catalog: Arc<Catalog>,
}

pub(super) fn load(rows: &Rows, id: PartitionId) -> Result<Loaded, PartitionError> {
    let row = PartitionRow::read(rows, id)?;
    let membership = table::membership::read(rows)?;
    let mut sessions = Sessions::default();
    for session in rows.scan_from(SESSION, &[]) {
        let (suffix, value) = session?;
        sessions.insert(&suffix, table::session::decode(&value)?);
        sessions.set_desired_version(&suffix, UNKNOWN_DESIRED_VERSION);
    }
    let mut at = row.sessions_written_at;
    let mut open_window = OpenWindow::new(at);
    for batch in table::event::scan(rows, row.sessions_written_at, row.next) {
        let batch = batch?;
        if batch.header.base_sequence != at {
            return Err(PartitionError::EventMissing(at));
        }
        sessions.replay(&batch)?;
        open_window.add(&batch.header, &batch.records);
        at = batch.header.next_sequence();
    }
    if at != row.next {
        return Err(PartitionError::EventMissing(at));
    }
    Ok(Loaded {
        row,
        site: SiteMode::read(rows)?,
        applied: Applied {
            position: row.position,
            membership,
        },
        sessions,
        open_window,
        catalog: Arc::new(Catalog::read(rows)?),
    })
}

/// Deletes events before the start of the stream. They reappear after a crash, if the file with their range delete was
/// dropped just before it.
pub(super) fn clear_trimmed_events(rows: &Rows, row: &PartitionRow) -> Result<(), EngineError> {
    let from = rows.prefix.start();
    let to = rows.prefix.key(&table::event::suffix(row.begin));
    if rows.store.first_from(table::EVENT, &from, &to)?.is_none() {
        return Ok(());
    }
    let mut batch = Batch::default();
    batch.delete_range(table::EVENT, &from, &to);
    rows.store.write(batch)
}

/// Removes every copy of the group's rows except the current one. Each installed snapshot creates a new copy.
pub(super) fn clear_other_copies(
    store: &StateStore,
    group: GroupId,
    current: u32,
) -> Result<(), EngineError> {
    let current = Prefix::new(group, current);
    clear(
        store,
        &Prefix::new(group, 0).start(),
        &current.start(),
        true,
    )?;
    clear(store, &current.end(), &prefix::group_end(group), true)
}

/// Removes a range of keys from a partition's tables, if there is anything in it.
///
/// If `drop_files` is set, first drops whole files; pass `false` while a view may need them. The tombstone is written
/// afterwards, because a dropped file may have held the tombstone for rows in another file.
pub(super) fn clear(
    store: &StateStore,
    from: &[u8],
    to: &[u8],
    drop_files: bool,
) -> Result<(), EngineError> {
    let mut batch = Batch::default();
    let mut found = false;
    for table in PARTITION_TABLES {
        if from >= to || store.first_from(table, from, to)?.is_none() {
            continue;
        }
        if drop_files {
            store.drop_files_in_range(table, from, to)?;
        }
        batch.delete_range(table, from, to);
        found = true;
    }
    if found { store.write(batch) } else { Ok(()) }
}
