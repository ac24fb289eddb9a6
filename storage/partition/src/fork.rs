//! Forks a partition's history, so that it can continue in a new cluster after a restore or rescue.
//!
//! The old cluster may have advanced past this copy, and clients remember its responses. Every counter that they
//! compare therefore jumps ahead:
//!
//! | counter | without the jump |
//! |---|---|
//! | event sequence numbers | a reader with a checkpoint of its own would skip new events |
//! | entity tags | an old `If-Match` could match other content |
//! | twin versions | a device would ignore desired properties whose version it has seen |
//! | connection epochs | readers of connection events would discard new ones as outdated |
//! | generations, if an import has put them ahead of the clock | a new identity could get the generation of a lost one |
//!
//! The restored data has no record of later forks, such as a rescue after the backup. Only time orders them, so each
//! counter jumps at least to a time-based floor that grows faster than normal use.

use std::time::Duration;

use bytes::Bytes;
use roost_engine::{Batch, GroupId, StateStore};
use roost_model::job::{Job, JobShare, ShareMode, TransferJob, TransferStatus};
use roost_model::kv::{Key, Keyspace};
use roost_model::plain::is_plain;
use roost_model::{
    BatchHeader, DetachReason, ETag, Generation, Level, PartitionId, SequenceNumber, Timestamp,
    Twin,
};

use crate::error::PartitionError;
use crate::position::Position;
use crate::sessions::Sessions;
use crate::table::alarm::{self, AlarmCursor};
use crate::table::mark::{self, Mark};
use crate::table::partition_row::{self, PartitionRow};
use crate::table::pending_will::{self, PendingWill};
use crate::table::route_worker::{self, StoredLane};
use crate::table::rows::Rows;
use crate::table::window::{OpenWindow, Window};
use crate::table::{
    self, EVENT, IDENTITY, INDEX, PARTITION, SESSION, TWIN, entry, event, job, membership,
};

/// When all floors were zero: 2025-01-01.
const ORIGIN: Timestamp = Timestamp::from_secs(1_735_689_600);
/// Floors stop rising after 63 years, so that twin versions fit the SDKs' signed 32 bits and other counters fit
/// JavaScript's 53 bits, even with a wrong clock.
const HORIZON: Duration = Duration::from_secs(2_000_000_000);

/// The floor's growth rate for sequence numbers, entity tags and epochs.
const FLOOR_PER_MILLISECOND: u64 = 100;
/// Added to a counter that has already reached its floor, for example because the clock is behind.
const JUMP: u64 = u32::MAX as u64;
/// A twin's versions can grow faster than their floor of one per second, so they jump at least this far.
const TWIN_JUMP: u64 = 1_000_000;

fn floor(at: Timestamp) -> u64 {
    at.since(ORIGIN).min(HORIZON).as_millis() as u64 * FLOOR_PER_MILLISECOND
}

/// Raises a counter to its floor, or by `JUMP` if it is already there. Always adding `JUMP` would give two forks of the
/// same data equal counters, which could also exceed those of a hub created later.
fn raise(counter: u64, at: Timestamp) -> u64 {
    match floor(at) {
        floor if counter < floor => floor,
        _ => counter.saturating_add(JUMP),
    }
}

/// Generations follow the clock, so they need no jump unless one was imported that the clock will never reach.
fn raise_generation(last: Generation, at: Timestamp) -> Generation {
    if last.get() > ORIGIN.as_millis() + HORIZON.as_millis() as u64 {
        Generation(last.get().saturating_add(floor(at)))
    } else {
        last
    }
}

fn raise_twin_version(version: u64, at: Timestamp) -> u64 {
    let floor = at.since(ORIGIN).min(HORIZON).as_secs();
    version.saturating_add(TWIN_JUMP).max(floor)
}

/// Starts a new history from a closed group's stored data: raises its counters, ends its sessions without wills and
/// sets its membership to `members`. Returns the new log position.
///
/// Not atomic: discard the store if this fails.
///
/// # Errors
/// Fails on a database error or corrupt rows.
pub fn fork(
    store: &StateStore,
    group: GroupId,
    id: PartitionId,
    members: Bytes,
    at: Timestamp,
) -> Result<Position, PartitionError> {
    fork_in_term(store, group, id, members, at, 0)
}

/// Like [`fork`], but the new log position has a term of at least `min_term`.
///
/// # Errors
/// Same as [`fork`].
pub fn fork_in_term(
    store: &StateStore,
    group: GroupId,
    id: PartitionId,
    members: Bytes,
    at: Timestamp,
    min_term: u64,
) -> Result<Position, PartitionError> {
    let rows = Rows::current(store, group)?;
    let clients = end_sessions(&rows, at)?;
    raise_twin_versions(&rows, at)?;
    let mut row = PartitionRow::read(&rows, id)?;
    row.modules = row.modules.saturating_sub(clients);
    let mut batch = Batch::default();
    let next = SequenceNumber(raise(row.next.get(), at));
    advance_route_workers(&rows, &row, next, at, &mut batch)?;
    advance_alarm_cursor(&rows, &row, next, &mut batch)?;
    pause_jobs(&rows, at, &mut batch)?;
    close_window(&rows, &row, next, &mut batch)?;
    skip_event_numbers(&rows, &mut row, next, &mut batch);
    for counter in [&mut row.last_etag.0, &mut row.last_epoch.0] {
        *counter = raise(*counter, at);
    }
    row.last_generation = raise_generation(row.last_generation, at);
    let position = Position {
        index: row.position.map_or(0, |last| last.index) + 1,
        term: min_term.max(row.position.map_or(0, |last| last.term) + 1),
    };
    row.position = Some(position);
    let prefix = rows.prefix;
    // Continuous backups must not mistake the new history for a continuation of the old one.
    batch.delete(PARTITION, &prefix.key(&table::slot::KEY_SUFFIX));
    // Queries rebuild indexes on demand.
    batch.delete_range(INDEX, &prefix.start(), &prefix.end());
    let members = membership::encode(&(row.position, members));
    batch.put(PARTITION, &prefix.key(&membership::KEY_SUFFIX), &members);
    batch.put(
        PARTITION,
        &prefix.key(&partition_row::KEY_SUFFIX),
        &row.encode(),
    );
    store.write(batch)?;
    Ok(position)
}

/// Returns the first sequence number for a hub created at `at`. It exceeds those of any earlier hub with the same name,
/// so receivers do not mistake new events for duplicates.
pub fn first_event_at(at: Timestamp) -> SequenceNumber {
    SequenceNumber(floor(at))
}

/// Starts an empty replica's stream at `first`. The group must be closed, and all replicas must be given the same
/// number before their first entry.
///
/// # Errors
/// Fails on a database error.
pub fn begin_stream_at(
    store: &StateStore,
    group: GroupId,
    id: PartitionId,
    first: SequenceNumber,
) -> Result<(), PartitionError> {
    let rows = Rows::current(store, group)?;
    if rows.get(PARTITION, &partition_row::KEY_SUFFIX)?.is_some() {
        return Ok(());
    }
    let mut row = PartitionRow::new(id);
    let mut batch = Batch::default();
    skip_event_numbers(&rows, &mut row, first, &mut batch);
    batch.put(
        PARTITION,
        &rows.prefix.key(&partition_row::KEY_SUFFIX),
        &row.encode(),
    );
    Ok(store.write(batch)?)
}

/// Returns the encoded twin as a [`fork`] at time `at` would leave it.
pub fn fork_twin(twin: &Twin, at: Timestamp) -> Vec<u8> {
    twin.with_versions_raised(|version| raise_twin_version(version, at))
}

/// Saves the wills of a closed group's plain MQTT sessions, for its next leader to publish once their delay from `at` has
/// passed. Call it before [`fork`], which ends the sessions. Does nothing below [`Level::V0_4`].
///
/// # Errors
/// Fails on a database error or corrupt rows.
pub fn schedule_wills(
    store: &StateStore,
    group: GroupId,
    at: Timestamp,
    level: Level,
) -> Result<(), PartitionError> {
    if level < Level::V0_4 {
        return Ok(());
    }
    let rows = Rows::current(store, group)?;
    for session in rows.scan_from(SESSION, &[]) {
        let (suffix, state) = session?;
        let state = table::session::decode(&state)?;
        if state.will.is_none() {
            continue;
        }
        let Some(record) = rows.get(IDENTITY, &suffix)? else {
            continue;
        };
        let identity = table::identity::decode(&record)?.identity;
        let Some(will) = PendingWill::of(&identity, &state, at, at) else {
            continue;
        };
        let mut batch = Batch::default();
        for (key, row) in [
            (pending_will::key(&identity), entry::encode_internal(&will)),
            (will.due_key(), entry::encode_internal(&identity)),
        ] {
            batch.put(PARTITION, &rows.prefix.key(&entry::suffix(&key)), &row);
        }
        store.write(batch)?;
    }
    Ok(())
}

/// Saves the time of the last telemetry in each of a closed group's sessions. Call it before [`fork`], which ends the
/// sessions. Does nothing below [`Level::V0_4`].
///
/// # Errors
/// Fails on a database error or corrupt rows.
pub fn save_last_messages(
    store: &StateStore,
    group: GroupId,
    id: PartitionId,
    level: Level,
) -> Result<(), PartitionError> {
    if level < Level::V0_4 {
        return Ok(());
    }
    let rows = Rows::current(store, group)?;
    let row = PartitionRow::read(&rows, id)?;
    let mut sessions = Sessions::default();
    for session in rows.scan_from(SESSION, &[]) {
        let (suffix, state) = session?;
        sessions.insert(&suffix, table::session::decode(&state)?);
    }
    for batch in event::scan(&rows, row.sessions_written_at.max(row.begin), row.next) {
        sessions.replay(&batch?)?;
    }
    for (key, state) in sessions.iter() {
        let suffix = entry::suffix(&Key::new(
            Keyspace::LastMessage,
            table::identity::device_part(key),
        ));
        let saved = rows.get(PARTITION, &suffix)?;
        let saved = saved
            .map(|row| entry::decode_internal::<Timestamp>(&row))
            .transpose()?;
        if let Some(at) = state.last_message_at().filter(|at| saved < Some(*at)) {
            let mut batch = Batch::default();
            batch.put(
                PARTITION,
                &rows.prefix.key(&suffix),
                &entry::encode_internal(&at),
            );
            store.write(batch)?;
        }
    }
    Ok(())
}

/// Ends all sessions. Returns the number of plain MQTT client modules deleted with them.
fn end_sessions(rows: &Rows, at: Timestamp) -> Result<u64, PartitionError> {
    let mut clients = 0;
    for session in rows.scan_from(SESSION, &[]) {
        let (suffix, state) = session?;
        let key = rows.prefix.key(&suffix);
        let mut batch = Batch::default();
        if let Some(record) = rows.get(IDENTITY, &suffix)? {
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

/// Raises the versions of all twins, including those without a row, which the old cluster may have written.
fn raise_twin_versions(rows: &Rows, at: Timestamp) -> Result<(), PartitionError> {
    for identity in rows.scan_from(IDENTITY, &[]) {
        let (suffix, _) = identity?;
        let twin = rows.get(TWIN, &suffix)?.map(table::twin::decode);
        let raised = fork_twin(&twin.transpose()?.unwrap_or_default(), at);
        let mut batch = Batch::default();
        batch.put(TWIN, &rows.prefix.key(&suffix), &raised);
        rows.store.write(batch)?;
    }
    Ok(())
}

/// Pauses all jobs, because the old cluster may have advanced them and the restore may be only a test. Fails import and
/// export jobs, and resets the partition's share of each job to accept a directive of any revision.
fn pause_jobs(rows: &Rows, at: Timestamp, batch: &mut Batch) -> Result<(), PartitionError> {
    // Forget the settings revision, because the restored hub settings may be older than this partition's data.
    batch.delete(
        PARTITION,
        &rows.prefix.key(&job::Kind::Revision.suffix(&[])),
    );
    let scan = |kind: job::Kind| rows.scan(PARTITION, &kind.all().start, &kind.all().end);
    let mut put =
        |suffix: &[u8], value: Vec<u8>| batch.put(PARTITION, &rows.prefix.key(suffix), &value);
    for row in scan(job::Kind::Job) {
        let (suffix, value) = row?;
        let mut stored: Job = job::decode(&value)?;
        // Fails only for a job that is already ending or has ended.
        let _ = stored.pause("the hub was restored or rescued");
        stored.revision = raise(stored.revision, at);
        put(&suffix, job::encode(&stored));
    }
    for row in scan(job::Kind::Share) {
        let (suffix, value) = row?;
        let mut share: JobShare = job::decode(&value)?;
        share.directive.revision = 0;
        if share.directive.mode == ShareMode::Run {
            share.directive.mode = ShareMode::Hold;
        }
        put(&suffix, job::encode(&share));
    }
    for row in scan(job::Kind::Transfer) {
        let (suffix, value) = row?;
        let mut stored: TransferJob = job::decode(&value)?;
        if !stored.has_ended() {
            stored.end(TransferStatus::Failed, at);
            stored.failure_reason =
                Some("the hub was restored or rescued before the job had ended".to_owned());
            put(&suffix, job::encode(&stored));
        }
    }
    Ok(())
}

/// Advances caught-up route workers to `next`, so that skipped numbers count as neither pending nor lost.
fn advance_route_workers(
    rows: &Rows,
    row: &PartitionRow,
    next: SequenceNumber,
    at: Timestamp,
    batch: &mut Batch,
) -> Result<(), PartitionError> {
    for mut worker in StoredLane::all(rows)? {
        // Forget the routing version, because the restored routing may be older than this partition's data.
        worker.routing = ETag::default();
        worker.record.skip_to(row.begin, at);
        if worker.record.next >= row.next {
            worker.record.next = next;
        }
        batch.put(
            PARTITION,
            &rows.prefix.key(&route_worker::suffix(worker.id)),
            &worker.encode(),
        );
    }
    Ok(())
}

/// Does the same for the cursor of the alarm rules.
fn advance_alarm_cursor(
    rows: &Rows,
    row: &PartitionRow,
    next: SequenceNumber,
    batch: &mut Batch,
) -> Result<(), PartitionError> {
    let suffix = entry::suffix(&alarm::cursor_key());
    if let Some(stored) = rows.get(PARTITION, &suffix)? {
        let cursor: AlarmCursor = entry::decode_internal(&stored)?;
        if cursor.next >= row.next {
            let advanced = entry::encode_internal(&AlarmCursor { next, ..cursor });
            batch.put(PARTITION, &rows.prefix.key(&suffix), &advanced);
        }
    }
    Ok(())
}

/// Stores the event index's open window (the range of events that is not indexed on disk yet), extended over the
/// sequence numbers that are skipped up to `next`.
///
/// Does nothing in a partition without stored windows, whose cluster may be below [`Level::V0_4`].
fn close_window(
    rows: &Rows,
    row: &PartitionRow,
    next: SequenceNumber,
    batch: &mut Batch,
) -> Result<(), PartitionError> {
    if Window::up_to(rows, row.next).next().transpose()?.is_none() {
        return Ok(());
    }
    let first = row.sessions_written_at.max(row.begin).min(row.next);
    let mut window = OpenWindow::new(first);
    for stored in event::scan(rows, first, row.next) {
        let stored = stored?;
        window.add(&stored.header, &stored.records);
    }
    window.range.end = next;
    // The cluster's level is unknown here, so the window gets no topic postings.
    for (suffix, value) in window.into_rows(Level::V0_4) {
        batch.put(PARTITION, &rows.prefix.key(&suffix), &value);
    }
    Ok(())
}

/// Fills the stream up to `next` with gap batches, which use up sequence numbers but hold no events. They carry the
/// last event's time, so that retention drops them with it.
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
        row.begin = next;
        row.next = next;
    } else {
        let key = |suffix: &[u8]| rows.prefix.key(suffix);
        while row.next < next {
            let count = u32::try_from(next.get() - row.next.get()).unwrap_or(u32::MAX);
            let gap = BatchHeader::new(row.next, row.last_enqueued_at, count);
            let value = event::encode_header(&gap);
            batch.put(EVENT, &key(&event::suffix(row.next)), &value);
            row.next = gap.next_sequence();
        }
        batch.put(PARTITION, &key(&mark::suffix(next)), &end.encode());
    }
    row.sessions_written_at = end.sequence;
    row.sessions_written_bytes = end.bytes;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counters_stay_within_client_integer_ranges_for_any_clock() {
        let latest = Timestamp(u64::MAX);
        assert!(raise_twin_version(1, latest) < 1 << 31);
        assert!(raise(1, latest) < 1 << 53);
        assert_eq!(raise_twin_version(5, Timestamp::NEVER), 1_000_005);
    }

    #[test]
    fn only_generations_that_are_far_ahead_of_the_clock_jump() {
        let at = Timestamp::from_secs(1_800_000_000);
        let allocated = Generation(at.as_millis() + 1_000_000);
        assert_eq!(raise_generation(allocated, at), allocated);
        let imported = Generation(638_000_000_000_000_000);
        let raised = raise_generation(imported, at);
        assert!(raised.get() > imported.get() + JUMP);
        assert!(raise_generation(imported, Timestamp(at.0 + 1)) > raised);
    }

    #[test]
    fn sequence_numbers_increase_across_restores_and_a_recreated_hub() {
        let second = |second: u64| Timestamp::from_secs(1_800_000_000 + second);
        let backup = first_event_at(second(0)).get() + 10;
        let [first, later] = [1, 2].map(|at| raise(backup, second(at)));
        assert!(backup + 1000 < first && first + 1000 < later);
        assert!(later + 1000 < first_event_at(second(3)).get());
        assert_eq!(raise(backup, second(0)), backup + JUMP);
    }
}
