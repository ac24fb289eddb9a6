//! Checks that each session belongs to an enabled identity, and that its stored row is not ahead of its state in
//! memory.

use std::collections::{BTreeMap, BTreeSet};

use roost_model::{Identity, identity_key};

use super::Findings;
use crate::error::PartitionError;
use crate::reader::Reader;
use crate::session::SessionState;
use crate::table::{self, SESSION};

pub(super) fn check(reader: &Reader, findings: &mut Findings) -> Result<(), PartitionError> {
    let last_epoch = reader.row().last_epoch;
    let mut stored = rows(reader)?;
    let mut epochs = BTreeSet::new();
    for (identity, state) in reader.sessions()? {
        let epoch = state.epoch;
        findings.require(epochs.insert(epoch), "epochs are unique", || {
            format!("{epoch}")
        });
        findings.require(
            epoch <= last_epoch,
            "epochs do not exceed their counter",
            || format!("{epoch}"),
        );
        check_owner(reader, &identity, &state, findings)?;
        let row = stored.remove(&identity_key(&identity));
        let is_consistent = row.as_ref().is_some_and(|row| {
            row.last_sequence <= state.last_sequence
                && row.last_activity_at <= state.last_activity_at
                && *row == with_progress_of(&state, row)
        });
        findings.require(is_consistent, "a session has its row", || {
            format!("{identity}: {row:?}")
        });
    }
    findings.require(stored.is_empty(), "a session row has its session", || {
        format!("{stored:?}")
    });
    Ok(())
}

fn rows(reader: &Reader) -> Result<BTreeMap<Vec<u8>, SessionState>, PartitionError> {
    reader.read(|rows, _| {
        rows.scan_from(SESSION, &[])
            .map(|row| {
                let (suffix, value) = row?;
                Ok((suffix.into_vec(), table::session::decode(&value)?))
            })
            .collect()
    })
}

fn check_owner(
    reader: &Reader,
    identity: &Identity,
    state: &SessionState,
    findings: &mut Findings,
) -> Result<(), PartitionError> {
    let record = reader.identity(identity)?;
    let is_same_generation = record
        .as_ref()
        .is_some_and(|record| record.generation == state.generation);
    findings.require(
        is_same_generation,
        "a session has its identity's generation",
        || format!("{identity}"),
    );
    let device = reader.identity(&Identity::device(identity.device.clone()))?;
    let enabled = device.is_some_and(|device| device.is_enabled());
    findings.require(enabled, "a session's device is enabled", || {
        format!("{identity}")
    });
    Ok(())
}

/// Returns `state` with the progress fields of `row`.
fn with_progress_of(state: &SessionState, row: &SessionState) -> SessionState {
    SessionState {
        last_sequence: row.last_sequence,
        last_activity_at: row.last_activity_at,
        ..state.clone()
    }
}
