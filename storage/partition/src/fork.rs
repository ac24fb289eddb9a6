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
//!
//! A copy knows nothing of forks that came after it, such as a rescue after a backup. Only time orders them, so a
//! counter jumps at least to a floor that rises with the clock, faster than the counter does in use.

use std::time::Duration;

use bytes::Bytes;
use roost_engine::{Batch, GroupId, StateStore};
use roost_model::job::{Job, JobShare, ShareMode, TransferJob, TransferStatus};
use roost_model::plain::is_plain;
use roost_model::{BatchHeader, DetachReason, ETag, PartitionId, SequenceNumber, Timestamp, Twin};

use crate::error::PartitionError;
use crate::position::Position;
use crate::table::lane::{self, StoredLane};
use crate::table::mark::{self, Mark};
use crate::table::partition_row::{self, PartitionRow};
use crate::table::rows::Rows;
use crate::table::{
    self, EVENT, IDENTITY, INDEX, PARTITION, SESSION, TWIN, event, job, membership,
};

/// When all floors were zero: 2025-01-01.
const ORIGIN: Timestamp = Timestamp::from_secs(1_735_689_600);
/// For how long floors rise: 63 years. Whatever a clock says, those of twins fit the signed 32 bits of SDKs, and the
/// others the 53 bits of JavaScript.
const HORIZON: Duration = Duration::from_secs(2_000_000_000);

/// Of event numbers, entity tags and epochs.
const FLOOR_PER_MILLISECOND: u64 = 100;
/// For a counter that has reached its floor, as when the clock is behind.
const JUMP: u64 = u32::MAX as u64;
/// A twin can outrun its floor of one a second, so its versions jump at least this far.
const TWIN_JUMP: u64 = 1_000_000;

fn floor(at: Timestamp) -> u64 {
    at.since(ORIGIN).min(HORIZON).as_millis() as u64 * FLOOR_PER_MILLISECOND
}

/// Never above the floor unless it must be: two forks of one copy would else land on the same number, and a hub that is
/// created afterwards below it.
fn raise(counter: u64, at: Timestamp) -> u64 {
    match floor(at) {
        floor if counter < floor => floor,
        _ => counter.saturating_add(JUMP),
    }
}

fn raise_twin_version(version: u64, at: Timestamp) -> u64 {
    let floor = at.since(ORIGIN).min(HORIZON).as_secs();
    version.saturating_add(TWIN_JUMP).max(floor)
}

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
    fork_in_term(store, group, id, members, at, 0)
}

/// As [`fork`], with a position of at least this term.
///
/// # Errors
/// As [`fork`].
pub fn fork_in_term(
    store: &StateStore,
    group: GroupId,
    id: PartitionId,
    members: Bytes,
    at: Timestamp,
    least_term: u64,
) -> Result<Position, PartitionError> {
    let rows = Rows::current(store, group)?;
    let clients = end_sessions(&rows, at)?;
    raise_twin_versions(&rows, at)?;
    let mut row = PartitionRow::read(&rows, id)?;
    row.modules = row.modules.saturating_sub(clients);
    let mut batch = Batch::default();
    let next = SequenceNumber(raise(row.next.get(), at));
    carry_lanes_over(&rows, &row, next, at, &mut batch)?;
    pause_jobs(&rows, at, &mut batch)?;
    skip_event_numbers(&rows, &mut row, next, &mut batch);
    for counter in [&mut row.last_etag.0, &mut row.last_epoch.0] {
        *counter = raise(*counter, at);
    }
    let position = Position {
        index: row.position.map_or(0, |last| last.index) + 1,
        term: least_term.max(row.position.map_or(0, |last| last.term) + 1),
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

/// The number of the first event in each partition of a hub that is created at this time. A former hub of the same
/// name has stayed below it, so no receiver takes the new events for repeats.
pub fn first_event_at(at: Timestamp) -> SequenceNumber {
    SequenceNumber(floor(at))
}

/// Lets the stream of a replica that has no rows yet begin at `first`. The group must not be open. All replicas of a
/// partition must be given the same number before their first entry.
///
/// # Errors
/// A database error.
pub fn begin_stream_at(
    store: &StateStore,
    group: GroupId,
    id: PartitionId,
    first: SequenceNumber,
) -> Result<(), PartitionError> {
    let rows = Rows::current(store, group)?;
    if rows.get(PARTITION, &partition_row::TAIL)?.is_some() {
        return Ok(());
    }
    let (mut row, mut batch) = (PartitionRow::new(id), Batch::default());
    skip_event_numbers(&rows, &mut row, first, &mut batch);
    batch.put(
        PARTITION,
        &rows.prefix.key(&partition_row::TAIL),
        &row.encode(),
    );
    Ok(store.write(batch)?)
}

/// The bytes of a twin after a [`fork`] at that time.
pub fn fork_twin(twin: &Twin, at: Timestamp) -> Vec<u8> {
    twin.with_versions_raised(|version| raise_twin_version(version, at))
}

/// Returns the number of modules of plain MQTT clients, which are deleted with their sessions.
fn end_sessions(rows: &Rows, at: Timestamp) -> Result<u64, PartitionError> {
    let mut clients = 0;
    for session in rows.scan_from(SESSION, &[]) {
        let (tail, state) = session?;
        let key = rows.prefix.key(&tail);
        let mut batch = Batch::default();
        if let Some(record) = rows.get(IDENTITY, &tail)? {
            let mut record = table::identity::decode(&record)?;
            let state = table::session::decode(&state)?;
            state.record_end(&mut record, at, DetachReason::NodeLost);
            if record.identity.is_module() && is_plain(state.protocol) {
                [IDENTITY, TWIN]
                    .into_iter()
                    .for_each(|table| batch.delete(table, &key));
                clients += 1;
            } else {
                batch.put(IDENTITY, &key, &table::identity::encode(&record));
            }
        }
        batch.delete(SESSION, &key);
        rows.store.write(batch)?;
    }
    Ok(clients)
}

/// Also of twins that have no row: the old cluster may have changed them.
fn raise_twin_versions(rows: &Rows, at: Timestamp) -> Result<(), PartitionError> {
    for identity in rows.scan_from(IDENTITY, &[]) {
        let (tail, _) = identity?;
        let twin = rows.get(TWIN, &tail)?.map(table::twin::decode);
        let raised = fork_twin(&twin.transpose()?.unwrap_or_default(), at);
        let mut batch = Batch::default();
        batch.put(TWIN, &rows.prefix.key(&tail), &raised);
        rows.store.write(batch)?;
    }
    Ok(())
}

/// The old cluster may have gone on with a job, and a copy may be a trial: nothing starts until somebody resumes it.
/// Import and export jobs fail. Shares follow the next directive, whatever its revision.
fn pause_jobs(rows: &Rows, at: Timestamp, batch: &mut Batch) -> Result<(), PartitionError> {
    // The copy of the hub's settings may be older than that of the partition.
    batch.delete(PARTITION, &rows.prefix.key(&job::Kind::Revision.tail(&[])));
    let scan = |kind: job::Kind| rows.scan(PARTITION, &kind.all().start, &kind.all().end);
    let mut put =
        |tail: &[u8], value: Vec<u8>| batch.put(PARTITION, &rows.prefix.key(tail), &value);
    for row in scan(job::Kind::Job) {
        let (tail, value) = row?;
        let mut one: Job = job::decode(&value)?;
        // A job that is ending cannot be paused, and goes on ending.
        let _ = one.pause("the hub was restored or rescued");
        one.revision = raise(one.revision, at);
        put(&tail, job::encode(&one));
    }
    for row in scan(job::Kind::Share) {
        let (tail, value) = row?;
        let mut share: JobShare = job::decode(&value)?;
        share.directive.revision = 0;
        if share.directive.mode == ShareMode::Run {
            share.directive.mode = ShareMode::Hold;
        }
        put(&tail, job::encode(&share));
    }
    for row in scan(job::Kind::Transfer) {
        let (tail, value) = row?;
        let mut one: TransferJob = job::decode(&value)?;
        if !one.has_ended() {
            one.end(TransferStatus::Failed, at);
            one.failure_reason =
                Some("the hub was restored or rescued before the job had ended".to_owned());
            put(&tail, job::encode(&one));
        }
    }
    Ok(())
}

/// Lanes with nothing left to read jump to `next`, so that skipped numbers count neither as waiting nor as lost.
fn carry_lanes_over(
    rows: &Rows,
    row: &PartitionRow,
    next: SequenceNumber,
    at: Timestamp,
    batch: &mut Batch,
) -> Result<(), PartitionError> {
    for mut lane in StoredLane::all(rows)? {
        // The copy of the routing may be older than that of the partition.
        lane.routing = ETag::default();
        lane.record.skip_to(row.begin, at);
        if lane.record.next >= row.next {
            lane.record.next = next;
        }
        batch.put(
            PARTITION,
            &rows.prefix.key(&lane::tail(lane.id)),
            &lane.encode(),
        );
    }
    Ok(())
}

/// Fills the stream up to `next` with gaps, each as long as a batch can be. They have the date of the last event, so
/// that retention drops them with it.
fn skip_event_numbers(
    rows: &Rows,
    row: &mut PartitionRow,
    next: SequenceNumber,
    batch: &mut Batch,
) {
    let end = Mark {
        sequence: next,
        bytes: row.appended_bytes,
    };
    if row.begin == row.next {
        (row.begin, row.next) = (next, next);
    } else {
        let key = |tail: &[u8]| rows.prefix.key(tail);
        while row.next < next {
            let count = u32::try_from(next.get() - row.next.get()).unwrap_or(u32::MAX);
            let gap = BatchHeader::new(row.next, row.last_enqueued_at, count);
            let value = event::encode(&gap, &[]);
            batch.put(EVENT, &key(&event::tail(row.next)), &value);
            row.next = gap.next_sequence();
        }
        batch.put(PARTITION, &key(&mark::tail(next)), &end.encode());
    }
    (row.sessions_written_at, row.sessions_written_bytes) = (end.sequence, end.bytes);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_clock_takes_counters_out_of_the_range_of_clients() {
        let latest = Timestamp(u64::MAX);
        assert!(raise_twin_version(1, latest) < 1 << 31);
        assert!(raise(1, latest) < 1 << 53);
        assert_eq!(raise_twin_version(5, Timestamp::NEVER), 1_000_005);
    }

    #[test]
    fn restores_of_a_young_hub_and_its_successor_follow_each_other() {
        let second = |second: u64| Timestamp::from_secs(1_800_000_000 + second);
        let backup = first_event_at(second(0)).get() + 10;
        let [first, again] = [1, 2].map(|at| raise(backup, second(at)));
        assert!(backup + 1000 < first && first + 1000 < again);
        assert!(again + 1000 < first_event_at(second(3)).get());
        assert_eq!(raise(backup, second(0)), backup + JUMP);
    }
}
