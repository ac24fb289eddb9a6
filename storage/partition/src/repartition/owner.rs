//! Decides where each row goes when the number of partitions changes.

use roost_engine::TableId;
use roost_model::kv::{ForkPoint, Keyspace};
use roost_model::plain::Retained;
use roost_model::{DeviceId, Identity, PartitionId, partition_of};

use crate::error::PartitionError;
use crate::table::clock_steps::ClockSteps;
use crate::table::gaps::Gaps;
use crate::table::pending_will::{self, PendingWill};
use crate::table::routes::RoutesHead;
use crate::table::{
    BACKUP_TABLES, CHECKPOINT, FEEDBACK, IDENTITY, PARTITION, QUEUE, QUEUE_EXPIRY, SESSION, TWIN,
    alarm, entry, file, identity, job, queue, queue_expiry, route_worker, site, slot, tail, window,
};

const _: () = assert!(BACKUP_TABLES.len() == 8, "a new table needs an owner");

/// The destination of a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Owner {
    /// The row moves to the partition that its device id or name hashes to.
    Partition(PartitionId),
    /// The row keeps its partition number.
    Source,
    /// Every partition has a copy.
    All,
    /// The row is not copied, because a later step recomputes it.
    Rebuilt,
    Dropped,
}

/// Returns the owner of a row among `count` partitions. An unknown kind of row is an error.
pub(super) fn owner(
    table: TableId,
    suffix: &[u8],
    value: &[u8],
    count: u16,
) -> Result<Owner, PartitionError> {
    Ok(match (table, suffix) {
        (IDENTITY | SESSION | TWIN, _) => of_identity(&identity::parse_key(suffix)?, count),
        (QUEUE, _) => {
            let (key, _) = queue::split_suffix(suffix).ok_or_else(unknown)?;
            of_identity(&identity::parse_key(key)?, count)
        }
        (QUEUE_EXPIRY, _) => of_identity(&queue_expiry::parse(suffix)?.0, count),
        (CHECKPOINT | FEEDBACK, _) => Owner::Source,
        (PARTITION, [0]) => Owner::Rebuilt,
        (PARTITION, [slot::TAG | site::TAG, ..]) => Owner::Dropped,
        // The membership, marks, routes, the history index and the newest events.
        (
            PARTITION,
            [
                1 | 2 | route_worker::TAG | route_worker::DEAD_LETTER_TAG | window::TAG | tail::TAG,
                ..,
            ],
        ) => Owner::Source,
        (PARTITION, [file::TAG, kind, ..]) => match kind {
            // Notifications.
            8 => Owner::Source,
            // Files, with their indexes, charges and counters.
            0 | 4..=7 | 13 | 14 => Owner::Rebuilt,
            // Uploads, whose tokens name a partition.
            1..=3 | 9..=12 | 15 | 20 => Owner::Dropped,
            _ => return Err(unknown()),
        },
        (PARTITION, [job::TAG, kind, key @ ..]) => match kind {
            // The catalog.
            0..=5 | 16 => Owner::Source,
            // Shares with their records, and the counts of configurations.
            6..=12 | 14 => Owner::Rebuilt,
            // Applied configurations.
            13 => of_identity(&identity::parse_key(key)?, count),
            // Without a revision, the leader reconciles all twins.
            15 => Owner::Dropped,
            _ => return Err(unknown()),
        },
        (PARTITION, [entry::TAG, ..]) => of_entry(suffix, value, count)?,
        _ => return Err(unknown()),
    })
}

fn of_entry(suffix: &[u8], value: &[u8], count: u16) -> Result<Owner, PartitionError> {
    let key = entry::parse_suffix(suffix)?;
    if let Some(name) = key.partition_name() {
        let id = DeviceId::parse(&name).map_or(PartitionId(0), |id| partition_of(&id, count));
        return Ok(Owner::Partition(id));
    }
    Ok(match key.keyspace {
        Keyspace::Partition if key.bytes.starts_with(pending_will::PREFIX) => of_identity(
            &entry::decode_internal::<PendingWill>(value)?.identity,
            count,
        ),
        Keyspace::Partition if key.bytes.starts_with(pending_will::DUE_PREFIX) => {
            of_identity(&entry::decode_internal::<Identity>(value)?, count)
        }
        Keyspace::Partition
            if key == entry::child_index_key() || key == entry::handovers_since_key() =>
        {
            Owner::Rebuilt
        }
        Keyspace::Partition if key == entry::retained_limits_key() => Owner::All,
        Keyspace::Partition if key == entry::deleted_customer_key() => Owner::All,
        Keyspace::Partition if key == ForkPoint::key() || key == Gaps::key() => Owner::Source,
        // Like events, past alarms stay where they were written.
        Keyspace::Partition
            if alarm::cursor_keys().contains(&key) || key == alarm::history_head_key() =>
        {
            Owner::Source
        }
        Keyspace::PastAlarm | Keyspace::PastAlarmIndex => Owner::Source,
        Keyspace::Partition if key == ClockSteps::key() || key == RoutesHead::key() => {
            Owner::Source
        }
        Keyspace::Routes | Keyspace::PastTwin | Keyspace::PastTwinIndex => Owner::Source,
        Keyspace::DeletedDevice | Keyspace::EnrollmentVersion | Keyspace::SummaryProgress => {
            Owner::Source
        }
        Keyspace::PublishRules => Owner::All,
        Keyspace::ProfileUse => Owner::Rebuilt,
        Keyspace::Retained => Owner::Partition(partition_of(
            &entry::decode_internal::<Retained>(value)?.device,
            count,
        )),
        _ => return Err(unknown()),
    })
}

fn of_identity(identity: &Identity, count: u16) -> Owner {
    Owner::Partition(partition_of(&identity.device, count))
}

fn unknown() -> PartitionError {
    PartitionError::row(
        "partition",
        "an unknown kind of key cannot be assigned to a partition",
    )
}
