//! Computes the rows of a new partition that are derived from other rows. Old partitions are *sources*, and new ones
//! are *targets*.

use std::collections::BTreeMap;
use std::ops::Range;

use roost_model::kafka::Commit;
use roost_model::kv::{Key, Keyspace};
use roost_model::plain::{Login, Retained, RetainedLimits};
use roost_model::routing::RouteWorkerRecord;
use roost_model::{PartitionId, SequenceNumber, Timestamp, partition_of};

use crate::error::PartitionError;
use crate::table::entry::{self, ChildIndex, read};
use crate::table::partition_row::PartitionRow;
use crate::table::queue::{self, RowKind};
use crate::table::route_worker::{self, StoredRouteWorker};
use crate::table::rows::{Row, Rows};
use crate::table::{IDENTITY, PARTITION, QUEUE, TWIN, identity, routes};

/// Counts a target's rows, and raises its counters to the highest of all sources.
pub(super) fn partition_row(
    target: &Rows,
    id: PartitionId,
    sources: &[PartitionRow],
) -> Result<PartitionRow, PartitionError> {
    let before = sources.get(usize::from(id.get())).copied();
    let mut row = PartitionRow {
        devices: 0,
        disabled_devices: 0,
        modules: 0,
        queued: 0,
        dead_letters: 0,
        ..before.unwrap_or_else(|| PartitionRow::new(id))
    };
    for source in sources {
        row.last_etag = row.last_etag.max(source.last_etag);
        row.last_epoch = row.last_epoch.max(source.last_epoch);
        row.last_generation = row.last_generation.max(source.last_generation);
        row.last_message = row.last_message.max(source.last_message);
        row.last_enqueued_at = row.last_enqueued_at.max(source.last_enqueued_at);
    }
    for stored in target.scan_from(IDENTITY, &[]) {
        let record = identity::decode(&stored?.1)?;
        if record.identity.is_module() {
            row.modules += 1;
        } else {
            row.devices += 1;
            row.disabled_devices += u64::from(!record.is_enabled());
        }
    }
    for stored in target.scan_from(QUEUE, &[]) {
        let (suffix, _) = stored?;
        match queue::split_suffix(&suffix) {
            Some((_, RowKind::Message(_))) => row.queued += 1,
            Some((_, RowKind::DeadLetter(_))) => row.dead_letters += 1,
            _ => {}
        }
    }
    Ok(row)
}

/// Gives a target the twins of the devices that have left it, until its routes have passed their events.
pub(super) fn keep_moved_twins(
    source: &Rows,
    row: &PartitionRow,
    target: &Rows,
    count: u16,
) -> Result<(), PartitionError> {
    let workers = StoredRouteWorker::all(source)?;
    if workers.iter().all(|worker| worker.record.next >= row.next) {
        return Ok(());
    }
    for stored in source.scan_from(TWIN, &[]) {
        let (key, twin) = stored?;
        if partition_of(&identity::parse_key(&key)?.device, count) != row.partition {
            let past = entry::suffix(&routes::past_twin_key(&key, SequenceNumber(u64::MAX)));
            target.put(PARTITION, &past, &entry::encode_internal(&&twin[..]))?;
            // After any past twin that the source has stored.
            let index = entry::suffix(&routes::index_key(row.next.next(), &key));
            target.put(PARTITION, &index, &entry::encode_internal(&past))?;
        }
    }
    Ok(())
}

/// Makes every route begin at the first event of each added partition.
pub(super) fn init_route_workers(sources: &[Rows], added: &[Rows]) -> Result<(), PartitionError> {
    for source in sources {
        for mut stored in StoredRouteWorker::all(source)? {
            stored.record = RouteWorkerRecord::default();
            for target in added {
                target.put(
                    PARTITION,
                    &route_worker::suffix(stored.id),
                    &stored.encode(),
                )?;
            }
        }
    }
    Ok(())
}

/// Gives each of a target's Kafka groups that has a position a commit at the first event of each added partition.
///
/// These commits have no time. The fork that completes the restore sets it, and raises them with their partitions.
pub(super) fn init_kafka_commits(
    target: &Rows,
    row: &mut PartitionRow,
    added: Range<u16>,
) -> Result<(), PartitionError> {
    let first = Commit {
        offset: 0,
        metadata: String::new(),
        committed_at: Timestamp::NEVER,
    };
    for stored in scan(target, Keyspace::KafkaCommits) {
        let (suffix, value) = stored?;
        let mut commits = entry::decode_commits(&value)?;
        if commits.partitions.values().any(|commit| commit.offset >= 0) {
            for id in added.clone() {
                commits.partitions.insert(PartitionId(id), first.clone());
            }
            let value = entry::encode(row.next_etag(), &commits.to_bytes());
            target.put(PARTITION, &suffix, &value)?;
        }
    }
    Ok(())
}

/// Returns whether the row is a retained message, and `target` has a later one for its topic.
pub(super) fn has_later_retained(
    target: &Rows,
    suffix: &[u8],
    value: &[u8],
) -> Result<bool, PartitionError> {
    let Some(topic) = suffix.strip_prefix(&[entry::TAG, Keyspace::Retained as u8]) else {
        return Ok(false);
    };
    let message: Retained = entry::decode_internal(value)?;
    let other = read::<Retained>(target, &Key::new(Keyspace::Retained, topic))?;
    Ok(other.is_some_and(|other| other.enqueued_at > message.enqueued_at))
}

/// Rebuilds the counts and indexes among a target's key-value entries.
pub(super) fn rebuild_entries(target: &Rows, sources: &[Rows]) -> Result<(), PartitionError> {
    count_profiles(target)?;
    count_retained(target)?;
    merge_handover_times(target, sources)?;
    let key = entry::child_index_key();
    for source in sources {
        if read::<ChildIndex>(source, &key)? != Some(ChildIndex::Complete) {
            // The leader builds the index again.
            return clear(target, Keyspace::Child);
        }
    }
    target.put(
        PARTITION,
        &entry::suffix(&key),
        &entry::encode_internal(&ChildIndex::Complete),
    )
}

/// Gives a target the earliest time at which a source with devices has begun to record handovers. None precedes the upgrade.
fn merge_handover_times(target: &Rows, sources: &[Rows]) -> Result<(), PartitionError> {
    let key = entry::handovers_since_key();
    let times = sources.iter().map(|it| read::<Timestamp>(it, &key));
    let times = times.collect::<Result<Vec<_>, _>>()?;
    let earliest = times.iter().flatten().filter(|it| !it.is_never()).min();
    match earliest.or((!times.contains(&None)).then_some(&Timestamp::NEVER)) {
        Some(time) => target.put(
            PARTITION,
            &entry::suffix(&key),
            &entry::encode_internal(time),
        ),
        None => Ok(()),
    }
}

fn count_profiles(target: &Rows) -> Result<(), PartitionError> {
    let mut counts = BTreeMap::<String, u64>::new();
    for row in scan(target, Keyspace::Login) {
        let login: Login = entry::decode_internal(&row?.1)?;
        if let Some(profile) = login.profile.as_deref() {
            *counts.entry(profile.to_owned()).or_default() += 1;
        }
    }
    for (profile, count) in counts {
        let suffix = entry::suffix(&Key::new(Keyspace::ProfileUse, profile));
        target.put(PARTITION, &suffix, &entry::encode_internal(&count))?;
    }
    Ok(())
}

/// Computes each device's retained message usage, excluding topics for which another source had a later message.
fn count_retained(target: &Rows) -> Result<(), PartitionError> {
    clear(target, Keyspace::RetainedUsage)?;
    for row in scan(target, Keyspace::RetainedTopic) {
        let (suffix, _) = row?;
        let (device, topic) = identity::split_key(entry::key_bytes(&suffix))?;
        let message = read::<Retained>(
            target,
            &Key::new(Keyspace::Retained, topic.unwrap_or_default()),
        )?;
        let Some(message) = message.filter(|message| message.device.as_str() == device) else {
            target.delete(PARTITION, &suffix)?;
            continue;
        };
        let key = Key::new(Keyspace::RetainedUsage, device);
        let mut usage = read(target, &key)?.unwrap_or(RetainedLimits {
            topics: 0,
            bytes: 0,
        });
        usage.topics += 1;
        usage.bytes += message.record.raw().len() as u64;
        target.put(
            PARTITION,
            &entry::suffix(&key),
            &entry::encode_internal(&usage),
        )?;
    }
    Ok(())
}

fn scan(rows: &Rows, keyspace: Keyspace) -> impl Iterator<Item = Result<Row, PartitionError>> {
    let all = Key::new(keyspace, "");
    rows.scan(PARTITION, &entry::suffix(&all), &entry::end_of_prefix(&all))
}

fn clear(rows: &Rows, keyspace: Keyspace) -> Result<(), PartitionError> {
    scan(rows, keyspace).try_for_each(|row| rows.delete(PARTITION, &row?.0))
}
