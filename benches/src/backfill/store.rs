//! Stores days of readings in a stopped cluster of `roost dev`, without Raft or a network.
//!
//! ```text
//! fleet ─► log entries ─► the partitions of node 1 ─► hard links ─► nodes 2 and 3, each with its own meta table
//! ```
//!
//! The logs are not touched. A node that starts finds its tables ahead of them, as after a crash during the
//! installation of a snapshot, and continues from the tables.

use std::fs;
use std::num::NonZeroU32;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use roost_engine::{Batch, Row, StateOptions, StateStore};
use roost_model::{DeviceId, PartitionId, partition_of};
use roost_partition::META_TABLE;

use super::fleet::SteadyFleet;
use super::writer::Writer;

/// With more nodes, the first would lack some partitions.
const MAX_NODES: usize = 3;
/// The last readings are flushed as often as a node does it, so that no large flushed files remain uncompacted.
const FLUSH_INTERVAL: Duration = Duration::from_secs(10);
const LAST_FLUSHES: u32 = 24;
const PROGRESS_READINGS: u64 = 5_000_000;

/// Creates the fleet's devices in the first hub, and stores their readings in rows of `row_readings`.
///
/// # Errors
/// `folder` has no stopped cluster of at most three nodes, the hub has events, or a database fails. A cluster that was
/// filled in part cannot be used.
pub(super) fn run(
    folder: &Path,
    fleet: SteadyFleet,
    row_readings: NonZeroU32,
) -> anyhow::Result<()> {
    let paths: Vec<PathBuf> = (1..=MAX_NODES + 1)
        .map(|id| folder.join(format!("node-{id}/state")))
        .take_while(|path| path.exists())
        .collect();
    ensure!(
        (1..=MAX_NODES).contains(&paths.len()),
        "{} has no cluster of `roost dev` with 1 to {MAX_NODES} nodes",
        folder.display()
    );
    let mut meta_tables = Vec::new();
    for path in &paths {
        meta_tables.push(meta_rows(&open(path)?)?);
    }
    let store = open(&paths[0])?;
    roost_partition::enable_zstd(&store)?;
    write_readings(&store, fleet, row_readings)?;
    wait_for_compactions(&paths[0])?;
    for (path, rows) in paths.iter().zip(&meta_tables).skip(1) {
        replace_meta_rows(&store, rows)?;
        fs::remove_dir_all(path)?;
        store.copy_files(path)?;
    }
    replace_meta_rows(&store, &meta_tables[0])
}

fn open(path: &Path) -> anyhow::Result<StateStore> {
    StateStore::open(path, &roost_partition::tables(), StateOptions::default())
        .with_context(|| format!("cannot open {}; is its node stopped?", path.display()))
}

fn write_readings(
    store: &StateStore,
    mut fleet: SteadyFleet,
    row_readings: NonZeroU32,
) -> anyhow::Result<()> {
    let mut writers = Vec::new();
    let mut partitions = 0;
    while let Some(writer) = Writer::open(store, PartitionId(partitions), row_readings)? {
        writers.push(writer);
        partitions += 1;
    }
    ensure!(partitions > 0, "the first node has no partitions");
    let mut sessions = Vec::new();
    for number in 0..fleet.devices() {
        let device = DeviceId::parse(&format!("sensor-{number:07}"))?;
        let index = usize::from(partition_of(&device, partitions).0);
        sessions.push((index, writers[index].connect(device, fleet.begin)?));
    }
    let mut flush_at = fleet.end.saturating_sub(FLUSH_INTERVAL * LAST_FLUSHES);
    let mut stored = 0_u64;
    while let Some((number, at, body)) = fleet.next_reading() {
        let (index, session) = &mut sessions[number];
        writers[*index].append(session, at, body)?;
        if at >= flush_at {
            writers.iter_mut().try_for_each(Writer::apply_rows)?;
            store.flush()?;
            flush_at = at.saturating_add(FLUSH_INTERVAL);
        }
        stored += 1;
        if stored.is_multiple_of(PROGRESS_READINGS) {
            eprintln!("stored {} million readings", stored / 1_000_000);
        }
    }
    for (index, session) in sessions {
        writers[index].disconnect(session, fleet.end)?;
    }
    let found: u64 = writers.iter().map(Writer::events).sum();
    ensure!(
        found == stored,
        "the partitions have accepted {found} of {stored} readings"
    );
    Ok(store.flush()?)
}

/// Waits until the files stop changing. Otherwise each node would repeat the pending compactions.
fn wait_for_compactions(path: &Path) -> anyhow::Result<()> {
    let mut before = 0;
    loop {
        let files = fs::read_dir(path)?.filter_map(|file| file.ok()?.metadata().ok());
        let bytes: u64 = files.map(|file| file.len()).sum();
        if bytes == before {
            return Ok(());
        }
        before = bytes;
        std::thread::sleep(Duration::from_secs(2));
    }
}

/// Returns the rows that differ between nodes: a node's identity, and its replica of the meta group.
fn meta_rows(store: &StateStore) -> anyhow::Result<Vec<Row>> {
    let rows: Result<Vec<Row>, _> = store.scan(META_TABLE, &[0], &[u8::MAX; 16]).collect();
    Ok(rows?)
}

fn replace_meta_rows(store: &StateStore, rows: &[Row]) -> anyhow::Result<()> {
    let mut batch = Batch::default();
    for (key, _) in meta_rows(store)? {
        batch.delete(META_TABLE, &key);
    }
    for (key, value) in rows {
        batch.put(META_TABLE, key, value);
    }
    store.write(batch)?;
    Ok(store.flush()?)
}
