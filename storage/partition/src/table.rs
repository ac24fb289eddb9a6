//! The tables that all groups of a node share, and their key layout.
//!
//! ```text
//! key = group u32 BE │ copy u32 BE │ suffix
//!
//! id  table       suffix                        value
//!  0  partition   0                             PartitionRow
//!                 1                             membership
//!                 2, sequence number u64 BE     Mark
//!                 3, RouteWorkerId u64 BE       StoredRouteWorker: a route worker's saved state
//!                 4, RouteWorkerId, sequence    SetAside: a dead letter of a route; both keys are u64 BE
//!                 5, see [`mod@file`]           uploads, files, file notifications
//!                 6, see [`job`]                jobs, their records, applied configurations
//!                 7, see [`entry`]              key-value entries
//!                 8, see [`window`]             the index from devices and topics to their events
//!                 9                             Slots
//!                 10                            SiteMode, unless it is the default
//!                 10, 0                         the EntryDigest of the last batch that a standby has replayed
//!                 11, position u16 BE           a batch of the [`tail`]
//!  0  partition   (no copy, no suffix)          pointer: the current copy
//!  0  partition   (no copy) 0                   StagedEvents
//!  1  identity    identity key                  IdentityRecord
//!  2  session     identity key                  SessionState
//!  3  event       base sequence number u64 BE   a pack, or a batch header and records
//!  4  checkpoint  consumer group                Checkpoint
//!  5  meta        rows of the node and the meta group; not read here
//!  6  twin        identity key                  a twin, once it was changed
//!  7  queue       see [`queue`]                 header, message, content, dead letter
//!  8  queue_expiry  time, number, identity key  nothing
//!  9  feedback    0 or 1, number u64 BE         FeedbackRecord, FeedbackBatch
//! 10  index       0                             Catalog
//!                 1, index u32 BE, digest u64 BE, identity key
//! ```
//!
//! A group has one *current* copy of its data. A snapshot is staged as the next copy and becomes current when the
//! pointer is updated; rows of any other copy are garbage. The *stream* (the events and their index) can stay
//! in an earlier copy, so that a snapshot need not bring it again.
//!
//! Ids and tags are never reused. Values begin with a version byte.

pub(crate) mod alarm;
pub(crate) mod checkpoint;
pub(crate) mod clock_steps;
pub(crate) mod entry;
pub(crate) mod event;
pub(crate) mod feedback;
pub(crate) mod file;
pub(crate) mod gaps;
pub(crate) mod identity;
pub(crate) mod job;
pub(crate) mod mark;
pub(crate) mod membership;
pub(crate) mod partition_row;
pub(crate) mod pending_will;
pub(crate) mod pointer;
pub(crate) mod prefix;
pub(crate) mod queue;
pub(crate) mod queue_expiry;
pub(crate) mod route_worker;
pub(crate) mod routes;
pub(crate) mod rows;
pub(crate) mod session;
pub(crate) mod site;
pub(crate) mod slot;
pub(crate) mod staged;
pub(crate) mod stream;
pub(crate) mod summary;
pub(crate) mod summary_progress;
pub(crate) mod tail;
pub(crate) mod target_record;
pub(crate) mod topic_postings;
pub(crate) mod twin;
pub(crate) mod window;

use roost_engine::{StateStore, TableId, TableSpec};

use crate::error::PartitionError;

/// The partition's own rows.
pub(crate) const PARTITION: TableId = TableId(0);
/// Devices and modules.
pub(crate) const IDENTITY: TableId = TableId(1);
/// Attached sessions.
pub(crate) const SESSION: TableId = TableId(2);
/// Batches of events.
pub(crate) const EVENT: TableId = TableId(3);
/// How far consumer groups have read.
pub(crate) const CHECKPOINT: TableId = TableId(4);
/// Rows of the node and of the meta group; not read by this crate.
pub const META_TABLE: TableId = TableId(5);
/// Twins.
pub(crate) const TWIN: TableId = TableId(6);
/// Cloud-to-device messages.
pub(crate) const QUEUE: TableId = TableId(7);
/// Cloud-to-device messages by expiry time.
pub(crate) const QUEUE_EXPIRY: TableId = TableId(8);
/// Feedback on cloud-to-device messages.
pub(crate) const FEEDBACK: TableId = TableId(9);
/// Indexes over twins.
pub(crate) const INDEX: TableId = TableId(10);

/// The tables that make up a copy of a partition, in the order in which snapshots carry them.
pub(crate) const PARTITION_TABLES: [TableId; 10] = [
    PARTITION,
    IDENTITY,
    SESSION,
    EVENT,
    CHECKPOINT,
    TWIN,
    QUEUE,
    QUEUE_EXPIRY,
    FEEDBACK,
    INDEX,
];

/// The tables that a backup reads at one moment. Events never change and are read later; indexes are built again.
pub(crate) const BACKUP_TABLES: [TableId; 8] = [
    PARTITION,
    IDENTITY,
    SESSION,
    CHECKPOINT,
    TWIN,
    QUEUE,
    QUEUE_EXPIRY,
    FEEDBACK,
];

/// The tables in a continuous backup's base, on which the log is replayed. They include the indexes, because log
/// entries that build an index depend on its state.
pub(crate) const BASE_TABLES: [TableId; 9] = [
    PARTITION,
    IDENTITY,
    SESSION,
    CHECKPOINT,
    TWIN,
    QUEUE,
    QUEUE_EXPIRY,
    FEEDBACK,
    INDEX,
];

/// Returns whether a row holds the slots or the site's progress. Both refer to one cluster's log, so backups omit them.
pub(crate) fn is_site_row(table: TableId, suffix: &[u8]) -> bool {
    table == PARTITION && matches!(suffix, [slot::TAG] | [site::TAG] | [site::TAG, 0])
}

/// Returns the tables to open a node's state store with.
pub fn tables() -> Vec<TableSpec> {
    let small = |name| TableSpec {
        name,
        large_values: false,
    };
    vec![
        small("partition"),
        small("identity"),
        small("session"),
        TableSpec {
            name: "event",
            large_values: true,
        },
        small("checkpoint"),
        small("meta"),
        small("twin"),
        small("queue"),
        small("queue_expiry"),
        small("feedback"),
        small("index"),
    ]
}

/// Compresses events with zstd from now on. Releases before 0.6 cannot read them.
///
/// # Errors
/// Fails on a database error.
pub fn enable_zstd(store: &StateStore) -> Result<(), PartitionError> {
    Ok(store.enable_zstd(EVENT)?)
}

#[cfg(test)]
mod bounds;
#[cfg(test)]
mod tests;
