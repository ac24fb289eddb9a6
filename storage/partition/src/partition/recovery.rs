//! Loads a replica's in-memory state from disk.

use std::sync::Arc;

use roost_model::PartitionId;

use crate::error::PartitionError;
use crate::index::Catalog;
use crate::position::Applied;
use crate::salvage;
use crate::sessions::Sessions;
use crate::table::partition_row::PartitionRow;
use crate::table::rows::Rows;
use crate::table::site::SiteMode;
use crate::table::stream::Stream;
use crate::table::tail::Tail;
use crate::table::window::OpenWindow;
use crate::table::{self, SESSION};

/// The desired properties version of a session loaded from disk, whose row does not store one. It never equals the
/// version last sent to the device, so the session is resynchronized when its node and the leader next compare
/// sessions.
const UNKNOWN_DESIRED_VERSION: u64 = 0;

/// A replica's in-memory state, as loaded from its rows.
pub(super) struct Loaded {
    pub(super) row: PartitionRow,
    pub(super) tail: Tail,
    pub(super) site: SiteMode,
    pub(super) applied: Applied,
    pub(super) sessions: Sessions,
    pub(super) open_window: OpenWindow,
    pub(super) catalog: Arc<Catalog>,
}

/// Reads the state. If `skips_damage` is set, events that cannot be read count as a gap.
pub(super) fn load(
    rows: &Rows,
    id: PartitionId,
    skips_damage: bool,
) -> Result<Loaded, PartitionError> {
    let row = PartitionRow::read(rows, id)?;
    let membership = table::membership::read(rows)?;
    let mut sessions = Sessions::default();
    for session in rows.scan_from(SESSION, &[]) {
        let (suffix, value) = session?;
        sessions.insert(&suffix, table::session::decode(&value)?);
        sessions.set_desired_version(&suffix, UNKNOWN_DESIRED_VERSION);
    }
    let mut open_window = OpenWindow::new(row.sessions_written_at);
    let stream = Stream::open(rows, &row)?;
    salvage::read_batches(&stream, row.sessions_written_at, skips_damage, |batch| {
        if batch.header.base_sequence != open_window.range.end {
            return Err(PartitionError::EventMissing(open_window.range.end));
        }
        open_window.add(&batch.header, &batch.records);
        sessions.replay(batch)
    })?;
    if open_window.range.end != row.next {
        return Err(PartitionError::EventMissing(open_window.range.end));
    }
    Ok(Loaded {
        tail: stream.tail,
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
