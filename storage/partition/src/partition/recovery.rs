//! Loads a replica's in-memory state from disk.

use std::sync::Arc;

use roost_model::{PartitionId, StoredBatch};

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
use crate::table::{self, SESSION, event};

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
    let mut replay = |batch: &StoredBatch| {
        if batch.header.base_sequence != open_window.range.end {
            return Err(PartitionError::EventMissing(open_window.range.end));
        }
        open_window.add(&batch.header, &batch.records);
        if event::is_gap(batch) {
            // The rest of the log continues after the lost events, and must not be refused as out of order.
            sessions.allow_gaps();
            return Ok(());
        }
        sessions.replay(batch)
    };
    let mut from = row.sessions_written_at;
    if skips_damage {
        let end = stream.tail.start_or(row.next);
        salvage::read_rows(&stream, from..end, |suffix, value| {
            event::decode(suffix, value)?
                .iter()
                .try_for_each(&mut replay)
        })?;
        from = end;
    }
    for batch in stream.batches_from(from) {
        replay(&batch?)?;
    }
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
