//! Writes to each store's folder at intervals, and records how long that takes.

use std::fs::File;
use std::io::{self, ErrorKind, Write as _};
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use futures::future::BoxFuture;
use roost_engine::StateStore;
use tokio::time::{sleep, timeout};

use crate::blocking;
use crate::clock::{Clock as _, SystemClock};
use crate::config::StorageConfig;
use crate::ids::partition_of_key;
use crate::replica::raft::log_store::LogStore;
use crate::replica::storage::{LOG, STATE};
use crate::shared::{Cluster, Shared};
use crate::store::{Check, Defect, MonitoredStore, Store};

/// The name of the state database among the stores.
pub(crate) const TABLES: &str = "tables";
const PROBE_FILE: &str = "roost.probe";
/// The prefix of the timestamp in the probe file.
const PROBE_VERSION: &str = "1 ";
const MAX_PROBE_INTERVAL: Duration = Duration::from_secs(2);
/// A stall is counted in steps, so that the time for which the process was paused does not count.
const STALL_STEP: Duration = Duration::from_millis(250);

/// One of the two RocksDB databases. Their only defects are damaged files of events: leaders track which replicas lag or
/// differ, and a node that reads other damaged data exits.
struct Database {
    name: &'static str,
    folder: PathBuf,
    log: Option<LogStore>,
    state: Option<StateStore>,
}

impl Store for Database {
    fn name(&self) -> &'static str {
        self.name
    }

    fn folder(&self) -> &Path {
        &self.folder
    }

    fn current_write(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            if let Some(log) = &self.log {
                // A failed write makes the node exit through `watch_storage`.
                let _ = log.next_write().await;
            }
            // RocksDB can stop writes on a disk that answers the probe.
            if let Some(state) = &self.state
                && let pending @ Some(_) = state.pending_after()
            {
                while state.pending_after() == pending {
                    // An ordinary write must not count as a step of a stall.
                    sleep(STALL_STEP / 10).await;
                }
            }
        })
    }

    fn defects(&self, _: Check) -> BoxFuture<'_, Vec<Defect>> {
        let files = Vec::from_iter(self.state.iter().flat_map(StateStore::damaged_files));
        let defects = files
            .iter()
            .filter_map(|file| partition_of_key(&file.first_key))
            .map(|(hub, id)| Defect {
                repairable: 1,
                ..Defect::new(hub, id)
            });
        Box::pin(std::future::ready(defects.collect()))
    }
}

impl Cluster {
    /// Includes a store in this node's health. The store must not hold a strong reference to the cluster.
    pub fn monitor_store(&self, store: Box<dyn Store>) {
        monitor(self.shared(), store);
    }
}

impl StorageConfig {
    /// Returns when a node last ran on this data folder, by the machine's clock and at most a few seconds early.
    pub fn last_used(&self) -> Option<SystemTime> {
        let text = std::fs::read_to_string(self.dir.join(LOG).join(PROBE_FILE)).ok()?;
        let millis = text.strip_prefix(PROBE_VERSION)?.trim().parse().ok()?;
        SystemTime::UNIX_EPOCH.checked_add(Duration::from_millis(millis))
    }
}

pub(crate) fn monitor_databases(shared: &Arc<Shared>) {
    let log = shared.meta_group().map(|group| group.log.clone());
    let state = Some(shared.storage.state.clone());
    for (name, folder, log, state) in [("log", LOG, log, None), (TABLES, STATE, None, state)] {
        let folder = shared.storage.folder(folder);
        monitor(
            shared,
            Box::new(Database {
                name,
                folder,
                log,
                state,
            }),
        );
    }
}

fn monitor(shared: &Arc<Shared>, store: Box<dyn Store>) {
    let store = shared.stores.add(store);
    let stall_timeout = shared.stores.timeouts.stall;
    shared.spawn_watchdog(async move {
        loop {
            track_stall(&store, stall_timeout, store.store.current_write()).await;
            // A simulation must not depend on the real disk.
            if !blocking::is_simulated() {
                probe(&store, stall_timeout).await;
            }
            // If all disks hang at once, each node reports a stall before any reaches its timeout.
            sleep(MAX_PROBE_INTERVAL.min(stall_timeout / 4)).await;
        }
    });
}

async fn probe(store: &Arc<MonitoredStore>, stall_timeout: Duration) {
    let probed = store.clone();
    let probing = blocking::run(move || {
        probed.measure_space()?;
        write_and_sync(&probed.store.folder().join(PROBE_FILE))
    });
    let error = track_stall(store, stall_timeout, probing)
        .await
        .flatten()
        .err();
    // A full disk is reported separately, and a new node creates some folders only later.
    let error =
        error.filter(|error| !matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::NotFound));
    let error = error.map(|error| {
        format!(
            "cannot write to {}: {error}",
            store.store.folder().display()
        )
    });
    let previous = std::mem::replace(&mut store.health.lock().error, error.clone());
    if let Some(error) = error.filter(|_| previous.is_none()) {
        tracing::warn!("{error}");
    }
}

/// Overwrites the file in place, which needs neither free space nor a journal commit.
fn write_and_sync(path: &Path) -> io::Result<()> {
    let mut file = File::options()
        .write(true)
        .create(true)
        .truncate(false)
        .open(path)?;
    file.write_all(format!("{PROBE_VERSION}{:020}\n", SystemClock.now().as_millis()).as_bytes())?;
    file.sync_data()
}

/// Awaits a disk operation, and publishes its duration while it is pending.
async fn track_stall<T>(
    store: &MonitoredStore,
    stall_timeout: Duration,
    operation: impl Future<Output = T>,
) -> T {
    let mut operation = pin!(operation);
    loop {
        let result = timeout(STALL_STEP, &mut operation).await;
        let mut health = store.health.lock();
        health.stall = if result.is_ok() {
            Duration::ZERO
        } else {
            health.stall + STALL_STEP
        };
        health.is_stalled = health.stall >= stall_timeout / 2;
        if let Ok(result) = result {
            return result;
        }
    }
}
