//! A copy of a partition that goes on in a new cluster, after a restore or a rescue.
//!
//! The old cluster may have gone further than the copy, and clients remember its answers. So every counter
//! that they compare jumps ahead:
//!
//! | counter | without the jump |
//! |---|---|
//! | numbers of events | a reader with a checkpoint of its own would skip new events |
//! | entity tags | an old `If-Match` could fit other content |
//! | versions of twins | a device would ignore desired properties whose version it has seen |
//! | connection epochs | readers of connection events would take new ones for outdated |

use bytes::Bytes;
use roost_engine::{Batch, GroupId, StateStore};
use roost_model::{BatchHeader, DetachReason, PartitionId, Timestamp};

use crate::error::PartitionError;
use crate::position::Position;
use crate::table::mark::{self, Mark};
use crate::table::partition_row::{self, PartitionRow};
use crate::table::rows::Rows;
use crate::table::{self, EVENT, IDENTITY, INDEX, PARTITION, SESSION, TWIN, event, membership};

/// By how much a partition's counters jump: the most that one batch of events can span.
const JUMP: u32 = u32::MAX;
/// By how much versions of twins jump; it leaves room for clients that keep them in 32 bits.
const TWIN_JUMP: u64 = 1_000_000;

/// Makes the stored copy of a group that is not open the beginning of a new history: its counters jump, its sessions
/// end `at` without their wills, and `members` is its membership. Gives the position at which it then stands.
///
/// It takes many writes: a store that it fails on must be thrown away.
///
/// # Errors
/// A database error, damaged rows.
pub fn fork(
    store: &StateStore,
    group: GroupId,
    id: PartitionId,
    members: Bytes,
    at: Timestamp,
) -> Result<Position, PartitionError> {
    let rows = Rows::current(store, group)?;
    end_sessions(&rows, at)?;
    raise_twin_versions(&rows)?;
    let mut row = PartitionRow::read(&rows, id)?;
    let mut batch = Batch::default();
    skip_event_numbers(&rows, &mut row, &mut batch);
    row.last_etag.0 += u64::from(JUMP);
    row.last_epoch.0 += u64::from(JUMP);
    let position = Position {
        index: row.position.map_or(0, |last| last.index) + 1,
        term: row.position.map_or(0, |last| last.term) + 1,
    };
    row.position = Some(position);
    let prefix = rows.prefix;
    // Indexes are built again when a query asks for them.
    batch.delete_range(INDEX, &prefix.start(), &prefix.end());
    let members = membership::encode(&(row.position, members));
    batch.put(PARTITION, &prefix.key(&membership::TAIL), &members);
    batch.put(PARTITION, &prefix.key(&partition_row::TAIL), &row.encode());
    store.write(batch)?;
    Ok(position)
}

fn end_sessions(rows: &Rows, at: Timestamp) -> Result<(), PartitionError> {
    for session in rows.scan_from(SESSION, &[]) {
        let (tail, state) = session?;
        let key = rows.prefix.key(&tail);
        let mut batch = Batch::default();
        if let Some(record) = rows.get(IDENTITY, &tail)? {
            let mut record = table::identity::decode(&record)?;
            table::session::decode(&state)?.record_end(&mut record, at, DetachReason::NodeLost);
            batch.put(IDENTITY, &key, &table::identity::encode(&record));
        }
        batch.delete(SESSION, &key);
        rows.store.write(batch)?;
    }
    Ok(())
}

/// Also of twins that have no row: the old cluster may have changed them.
fn raise_twin_versions(rows: &Rows) -> Result<(), PartitionError> {
    for identity in rows.scan_from(IDENTITY, &[]) {
        let (tail, _) = identity?;
        let twin = rows.get(TWIN, &tail)?.map(table::twin::decode);
        let raised = twin
            .transpose()?
            .unwrap_or_default()
            .with_versions_raised(TWIN_JUMP);
        let mut batch = Batch::default();
        batch.put(TWIN, &rows.prefix.key(&tail), &raised);
        rows.store.write(batch)?;
    }
    Ok(())
}

/// The gap has the date of the last event, so that retention drops both together.
fn skip_event_numbers(rows: &Rows, row: &mut PartitionRow, batch: &mut Batch) {
    let gap = BatchHeader::new(row.next, row.last_enqueued_at, JUMP);
    let end = Mark {
        sequence: gap.next_sequence(),
        bytes: row.appended_bytes,
    };
    if row.begin == row.next {
        row.begin = end.sequence;
    } else {
        let key = |tail: &[u8]| rows.prefix.key(tail);
        batch.put(
            EVENT,
            &key(&event::tail(row.next)),
            &event::encode(&gap, &[]),
        );
        batch.put(PARTITION, &key(&mark::tail(end.sequence)), &end.encode());
    }
    row.next = end.sequence;
    (row.sessions_written_at, row.sessions_written_bytes) = (end.sequence, end.bytes);
}
