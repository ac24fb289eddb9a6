//! The data of a whole hub in a node's store.
//!
//! A partition's group is `(hub + 1) << 16 | partition`, so all keys of a hub share a two-byte prefix. The events
//! of every hub but the first are a [`Shard`], whose files are deleted with the hub.
//! All other tables are shared, since compaction frees their rows one by one.

use std::collections::BTreeSet;

use roost_engine::{Batch, EngineError, GroupId, Shard, StateStore};
use roost_model::HubId;

use crate::error::PartitionError;
use crate::table::{EVENT, PARTITION, PARTITION_TABLES};

/// The key prefix of the first hub. Its events are in the table itself, where releases without shards expect them.
const FIRST_HUB_PREFIX: u16 = 1;

/// Removes all rows of a hub and frees their disk space. None of its partitions may be open. Blocks; idempotent.
///
/// Everything written before, such as the record of the hub's deletion, is durable before any of its data is lost.
/// After a crash [`stored_hubs`] lists the hub as long as it has rows or a shard.
///
/// A view that is open meanwhile, such as an export of another hub, keeps the space in the shared tables in use until
/// it is closed. The space of events is freed regardless.
///
/// # Errors
/// Fails on a database error.
pub fn destroy_hub(store: &StateStore, hub: HubId) -> Result<(), PartitionError> {
    let Some(prefix) = hub.0.checked_add(1) else {
        return Ok(());
    };
    let from = prefix.to_be_bytes();
    let to = end_of_hub(prefix);
    // A range delete in the shard could start a compaction there, which would hold on to its files.
    let mut shared_tables = PARTITION_TABLES.to_vec();
    shared_tables.retain(|&table| !store.has_shard(Shard { table, prefix }));
    let delete_rows = || {
        let mut batch = Batch::default();
        for table in &shared_tables {
            batch.delete_range(*table, &from, &to);
        }
        store.write(batch).and_then(|()| store.flush())
    };
    delete_rows()?;
    if shared_tables.contains(&EVENT) {
        // A compaction would read these files, and fail on a damaged one. One of them may hold the tombstone.
        store.drop_files_in_range(EVENT, &from, &to)?;
        delete_rows()?;
    }
    for table in shared_tables {
        store.compact(table, &from, &to)?;
    }
    // Drop the shard last: after a crash, its presence shows that the removal is unfinished.
    Ok(store.drop_shard(event_shard(prefix))?)
}

/// Returns the hubs that have data in the store, ascending. Costs one seek per hub.
///
/// # Errors
/// Fails on a database error.
pub fn stored_hubs(store: &StateStore) -> Result<Vec<HubId>, PartitionError> {
    let mut prefixes: BTreeSet<u16> = store.shards().iter().map(|shard| shard.prefix).collect();
    let mut next = Some(FIRST_HUB_PREFIX);
    while let Some(from) = next {
        let row = store.first_from(PARTITION, &from.to_be_bytes(), &end_of_hub(u16::MAX))?;
        let found = row.and_then(|(key, _)| key.first_chunk().copied().map(u16::from_be_bytes));
        prefixes.extend(found);
        next = found.and_then(|prefix| prefix.checked_add(1));
    }
    let hubs = prefixes.iter().filter_map(|prefix| prefix.checked_sub(1));
    Ok(hubs.map(HubId).collect())
}

/// Creates the shard for the events of a group's hub, if it needs one and has none.
pub(crate) fn ensure_event_shard(store: &StateStore, group: GroupId) -> Result<(), EngineError> {
    match (group.0 >> 16) as u16 {
        ..=FIRST_HUB_PREFIX => Ok(()),
        prefix => store.create_shard(event_shard(prefix)),
    }
}

fn event_shard(prefix: u16) -> Shard {
    Shard {
        table: EVENT,
        prefix,
    }
}

/// Returns an upper bound for a hub's keys: the group id of partition 65,535, which no hub has.
fn end_of_hub(prefix: u16) -> [u8; 4] {
    (u32::from(prefix) << 16 | 0xffff).to_be_bytes()
}
