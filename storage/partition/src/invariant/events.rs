//! Checks that events are contiguous, ordered by time, and in send order within each session.

use std::collections::BTreeMap;
use std::ops::Range;

use roost_model::plain::Publish;
use roost_model::{ConnectionEpoch, Record, StoredBatch, Timestamp};

use super::Findings;
use crate::error::PartitionError;
use crate::reader::Reader;
use crate::table::clock_steps::ClockSteps;
use crate::table::entry;
use crate::table::entry::RefusedRecords;
use crate::table::event;

pub(super) fn check(reader: &Reader, findings: &mut Findings) -> Result<(), PartitionError> {
    let row = reader.row();
    let mut at = row.begin;
    let mut time = Timestamp::NEVER;
    let steps = reader.read(|rows, _| entry::read(rows, &ClockSteps::key()))?;
    let steps: ClockSteps = steps.unwrap_or_default();
    let mut bytes = 0;
    let mut last_sequences = BTreeMap::new();
    let batches = reader.read(|rows, row| {
        reader
            .stream(rows, row)
            .batches_from(row.begin)
            .collect::<Result<Vec<_>, _>>()
    })?;
    for batch in batches {
        let header = batch.header;
        findings.require(header.base_sequence == at, "events have no gaps", || {
            format!("{header:?} at {at}")
        });
        let ordered = steps.ordered_time(header.base_sequence, header.enqueued_at);
        findings.require(ordered >= time, "event times are monotonic", || {
            format!("{header:?} after {time:?}")
        });
        at = header.next_sequence();
        time = ordered;
        bytes += batch.records.len() as u64;
        if !event::is_gap(&batch) {
            check_order(reader, &batch, &mut last_sequences, findings)?;
        }
    }
    findings.require(at == row.next, "events reach to the end", || {
        format!("{at} of {}", row.next)
    });
    findings.require(
        time <= row.last_enqueued_at,
        "no event is later than the last enqueue time",
        || format!("{time:?}"),
    );
    let counted = reader.event_bytes();
    findings.require(bytes <= counted, "bytes are counted", || {
        format!("{bytes} of {counted}")
    });
    findings.require(
        row.begin <= row.sessions_written_at,
        "session progress is recoverable",
        || format!("{} after {}", row.begin, row.sessions_written_at),
    );
    for (identity, state) in reader.sessions()? {
        let last = last_sequences
            .get(&state.epoch)
            .copied()
            .unwrap_or(state.last_sequence);
        let missing = last + 1..state.last_sequence + 1;
        let refused = reader.refused_records(&identity)?;
        findings.require(
            last == state.last_sequence
                || refused.is_some_and(|refused| covers(refused, state.epoch, &missing)),
            "a session's sequence number matches its events",
            || format!("{identity}: {last} but {}", state.last_sequence),
        );
    }
    Ok(())
}

/// Checks that each session's sequence numbers are consecutive, except for those of refused retained publishes.
fn check_order(
    reader: &Reader,
    batch: &StoredBatch,
    last_sequences: &mut BTreeMap<ConnectionEpoch, u64>,
    findings: &mut Findings,
) -> Result<(), PartitionError> {
    for record in batch {
        let (sequence, record) = record.map_err(|error| PartitionError::row("event", error))?;
        if record.epoch() == ConnectionEpoch(0) {
            continue;
        }
        let before = last_sequences.insert(record.epoch(), record.sequence());
        let is_in_order = match before {
            Some(before) if before + 1 < record.sequence() => {
                is_gap_allowed(reader, &record, &(before + 1..record.sequence()))?
            }
            Some(before) => before + 1 == record.sequence(),
            None => true,
        };
        findings.require(is_in_order, "a session's events are in order", || {
            format!("event {sequence}: {} after {before:?}", record.sequence())
        });
    }
    Ok(())
}

/// Whether refused retained publishes can account for the sequence numbers that are missing before `record`.
///
/// A gap cannot be verified, and is allowed, once the stored refusals were overwritten by a later session or deleted with
/// the identity.
fn is_gap_allowed(
    reader: &Reader,
    record: &Record,
    missing: &Range<u64>,
) -> Result<bool, PartitionError> {
    if Publish::of(record).is_none() {
        return Ok(false);
    }
    let identity = record
        .identity()
        .map_err(|error| PartitionError::row("event", error))?;
    if let Some(refused) = reader.refused_records(&identity)? {
        return Ok(refused.epoch > record.epoch() || covers(refused, record.epoch(), missing));
    }
    if reader
        .session(&identity)
        .is_some_and(|session| session.epoch == record.epoch())
    {
        return Ok(false);
    }
    let current = reader.identity(&identity)?;
    Ok(current.is_none_or(|current| current.generation != record.generation()))
}

/// Whether `missing` lies between the first and the last refusal of the session with this epoch.
fn covers(refused: RefusedRecords, epoch: ConnectionEpoch, missing: &Range<u64>) -> bool {
    refused.epoch == epoch
        && !missing.is_empty()
        && refused.first <= missing.start
        && missing.end <= refused.last + 1
}
