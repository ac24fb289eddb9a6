//! Keeps the time between a backup and its restore from counting against jobs.

use std::ops::Range;
use std::time::Duration;

use roost_engine::{Batch, GroupId, StateStore};
use roost_model::Timestamp;
use roost_model::job::{JobId, TargetState};

use crate::error::PartitionError;
use crate::rules::ApplyRules;
use crate::table::job::{self, Kind};
use crate::table::rows::Rows;
use crate::table::{PARTITION, target_record};

/// Suspends the time limits of a closed group's unfinished jobs until they are resumed, and postpones the deadlines of
/// attempts in progress. `downtime` runs from the backup to the restore.
///
/// # Errors
/// Fails on a database error or corrupt rows.
pub fn suspend_jobs(
    store: &StateStore,
    group: GroupId,
    downtime: &Range<Timestamp>,
) -> Result<(), PartitionError> {
    let rows = Rows::current(store, group)?;
    let mut batch = Batch::default();
    let active = Kind::Active.all();
    for row in rows.scan(PARTITION, &active.start, &active.end) {
        let (_, value) = row?;
        let suffix = Kind::Suspended.of(&job::decode::<JobId>(&value)?);
        // A job may still be suspended by an earlier restore.
        if rows.get(PARTITION, &suffix)?.is_none() {
            batch.put(
                PARTITION,
                &rows.prefix.key(&suffix),
                &job::encode(&downtime.start),
            );
        }
    }
    store.write(batch)?;
    update_records(&rows, downtime.end.since(downtime.start))
}

/// Postpones the deadlines of the targets that wait for `succeedWhen`. The leader postpones retries itself while a job
/// is paused.
fn update_records(rows: &Rows, delay: Duration) -> Result<(), PartitionError> {
    let records = Kind::Record.all();
    for row in rows.scan(PARTITION, &records.start, &records.end) {
        let (suffix, value) = row?;
        let (mut record, failure) = target_record::decode_parts(&value)?;
        let before = record.state;
        let TargetState::Awaiting { deadline, .. } = &mut record.state else {
            continue;
        };
        *deadline = deadline.saturating_add(delay);
        let (id, key) = job::split_record_key(&suffix[records.start.len()..])?;
        let mut batch = Batch::default();
        if let Some(index) = job::index_suffix(&id, key, before) {
            batch.delete(PARTITION, &rows.prefix.key(&index));
        }
        if let Some(index) = job::index_suffix(&id, key, record.state) {
            batch.put(PARTITION, &rows.prefix.key(&index), &job::encode(&()));
        }
        let value = target_record::encode(record, failure, ApplyRules::FLOOR);
        batch.put(PARTITION, &rows.prefix.key(&suffix), &value);
        rows.store.write(batch)?;
    }
    Ok(())
}
