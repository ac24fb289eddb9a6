//! Forks a partition's history, so that it can continue in a new cluster after a restore, a rescue or a forced
//! failover.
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
//!
//! A restore or rescue runs all [steps](ForkStep) on a closed group. A forced failover runs one for each log entry.

mod step;
mod stream;

use std::time::Duration;

use bytes::Bytes;
use roost_engine::{Batch, GroupId, StateStore};
use roost_model::kv::{Key, Keyspace};
use roost_model::{Generation, PartitionId, SequenceNumber, Timestamp, Twin};

pub(crate) use self::step::ForkStep;
use self::stream::skip_event_numbers;
use crate::error::PartitionError;
use crate::position::Position;
use crate::rules::ApplyRules;
use crate::sessions::Sessions;
use crate::staging::Staging;
use crate::table::partition_row::{self, PartitionRow};
use crate::table::pending_will::{self, PendingWill};
use crate::table::rows::Rows;
use crate::table::site::{self, ForkProgress, SiteMode};
use crate::table::{self, IDENTITY, PARTITION, SESSION, entry, membership, slot};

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
pub fn raise(counter: u64, at: Timestamp) -> u64 {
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
/// sets its membership to `members`. Returns the new log position, whose term is at least `min_term`. A partition that
/// followed another site is stopped.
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
    min_term: u64,
) -> Result<Position, PartitionError> {
    let rows = Rows::current(store, group)?;
    let mut row = PartitionRow::read(&rows, id)?;
    Staging::read(&rows)?.discard(&rows, &row)?;
    let mut batch = Batch::default();
    let mut progress = ForkProgress::default();
    while let Some(next) =
        ForkStep::new(&rows, &mut row, &mut batch, at, ApplyRules::FLOOR).run(&progress)?
    {
        progress = next;
        store.write(std::mem::take(&mut batch))?;
    }
    let mode = match SiteMode::read(&rows)? {
        SiteMode::Promoting { epoch, start } => SiteMode::Active {
            epoch,
            start: Some(start),
        },
        // The other site's log no longer fits these rows.
        mode @ SiteMode::Following { .. } => mode.stopped(mode.epoch()),
        mode => mode,
    };
    begin_log(&rows, row, members, min_term, &mode, batch)
}

/// Makes a closed group that holds an [exact base](crate::PartitionBackup::is_exact) follow the log of the base's
/// source. Sets its membership to `members`, and returns the new log position, whose term is at least `min_term`.
/// Sessions, indexes and counters stay as they are.
///
/// # Errors
/// Fails on a database error or corrupt rows.
pub fn begin_following(
    store: &StateStore,
    group: GroupId,
    id: PartitionId,
    members: Bytes,
    min_term: u64,
    epoch: u64,
    replicated_at: Timestamp,
) -> Result<Position, PartitionError> {
    let rows = Rows::current(store, group)?;
    let row = PartitionRow::read(&rows, id)?;
    let mode = SiteMode::Following {
        epoch,
        applied: Some(row.position.map_or(0, |last| last.index)),
        replicated_at,
        is_sealed: false,
        is_base: true,
    };
    begin_log(&rows, row, members, min_term, &mode, Batch::default())
}

/// Writes `batch` together with the rows from which a new log starts. Returns that log's first position.
fn begin_log(
    rows: &Rows,
    mut row: PartitionRow,
    members: Bytes,
    min_term: u64,
    mode: &SiteMode,
    mut batch: Batch,
) -> Result<Position, PartitionError> {
    let position = Position {
        index: row.position.map_or(0, |last| last.index) + 1,
        term: min_term.max(row.position.map_or(0, |last| last.term) + 1),
    };
    row.position = Some(position);
    let key = |suffix: &[u8]| rows.prefix.key(suffix);
    // Subscribers must not mistake the new log for a continuation of the old one.
    batch.delete(PARTITION, &key(&slot::KEY_SUFFIX));
    if *mode != SiteMode::default() {
        batch.put(PARTITION, &key(&site::KEY_SUFFIX), &mode.to_row());
    }
    let members = membership::encode(&(row.position, members));
    batch.put(PARTITION, &key(&membership::KEY_SUFFIX), &members);
    batch.put(PARTITION, &key(&partition_row::KEY_SUFFIX), &row.encode());
    rows.store.write(batch)?;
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
/// passed. Call it before [`fork`], which ends the sessions.
///
/// # Errors
/// Fails on a database error or corrupt rows.
pub fn schedule_wills(
    store: &StateStore,
    group: GroupId,
    at: Timestamp,
) -> Result<(), PartitionError> {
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
/// sessions.
///
/// # Errors
/// Fails on a database error or corrupt rows.
pub fn save_last_messages(
    store: &StateStore,
    group: GroupId,
    id: PartitionId,
) -> Result<(), PartitionError> {
    let rows = Rows::current(store, group)?;
    let row = PartitionRow::read(&rows, id)?;
    let mut sessions = Sessions::default();
    for session in rows.scan_from(SESSION, &[]) {
        let (suffix, state) = session?;
        sessions.insert(&suffix, table::session::decode(&state)?);
    }
    stream::read_last_batches(&rows, &row, |batch| sessions.replay(batch))?;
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
