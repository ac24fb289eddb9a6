//! The interface through which everything that a node keeps on disk reports its health.
//!
//! A store is registered with [`Cluster::monitor_store`](crate::Cluster::monitor_store). From then on the status, the
//! checks before a node is stopped or removed, placement, readiness and the metrics all cover it.

use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bincode::{Decode, Encode};
use futures::future::{BoxFuture, join_all};
use parking_lot::Mutex;
use roost_model::codec::Extension;
use roost_model::{HubId, PartitionId};
use tokio::sync::watch;

use crate::disk::FreeSpace;

/// A database's disk counts as full if its free space is below both of these limits, because the next flush may not
/// fit.
const FULL_BYTES: f64 = (128u64 << 20) as f64;
const FULL_RATIO: f64 = 0.05;
/// A disk counts as nearly full if its free space is below both of these limits.
const NEARLY_FULL_BYTES: f64 = (1u64 << 30) as f64;
const NEARLY_FULL_RATIO: f64 = 0.15;

/// Data that a node keeps in one folder. The cluster layer measures the folder's free space and responsiveness.
pub trait Store: Send + Sync + 'static {
    /// Returns the store's name for messages and metrics.
    fn name(&self) -> &'static str;

    /// Returns the folder that holds the store.
    fn folder(&self) -> &Path;

    /// Returns the free space below which the store refuses writes, or `None` for a database that Raft cannot run
    /// without.
    fn reserve_bytes(&self) -> Option<u64> {
        None
    }

    /// Returns whether the store has ever held data.
    fn is_in_use(&self) -> bool {
        true
    }

    /// Waits for a write that is in progress, if there is one.
    fn current_write(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }

    /// Returns the replicas that lack data, or whose data is damaged, although they have applied the Raft log.
    fn defects(&self, _check: Check) -> BoxFuture<'_, Vec<Defect>> {
        Box::pin(async { Vec::new() })
    }
}

/// How thoroughly a store looks for defects.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum Check {
    /// Reports known defects, without waiting or using the disk.
    Known,
    /// Covers everything that the node has applied. Takes about a second at most.
    Current,
    /// Reads the data of one partition.
    Verify(HubId, PartitionId),
}

/// The items that one replica lacks in a store.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Defect {
    pub hub: HubId,
    pub partition: PartitionId,
    /// The number of items that are missing or damaged, and that a reachable node has.
    pub repairable: u64,
    /// The number of items that no reachable node has.
    pub lost: u64,
    /// Whether the replica has not looked for all items yet.
    pub is_catching_up: bool,
}

/// One store's report. Sizes are floats, whose encoding has a fixed length, to keep simulations deterministic.
#[derive(Debug, Clone, Default, Encode, Decode)]
pub(crate) struct StoreHealth {
    pub(crate) extension: Extension<HealthField>,
    pub(crate) name: String,
    /// Whether Raft writes to it.
    pub(crate) is_database: bool,
    pub(crate) is_on_log_disk: bool,
    pub(crate) space: Space,
    pub(crate) free_bytes: f64,
    /// How long the pending write has taken so far.
    pub(crate) stall: Duration,
    /// Whether `stall` is at least half of the node's stall timeout.
    pub(crate) is_stalled: bool,
    /// Why the last probe failed.
    pub(crate) error: Option<String>,
    pub(crate) defects: Vec<Defect>,
}

/// The optional fields of a report.
#[derive(Debug, Clone, Copy, Encode, Decode)]
pub(crate) enum HealthField {
    /// Writes are being delayed, and this many bytes await compaction.
    Backlog(u64),
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) enum Space {
    #[default]
    Sufficient,
    NearlyFull,
    /// Free space is below the store's reserve, but the store is unused and shares the log's disk, as on a small
    /// machine.
    FullButUnused,
    Full,
}

/// A node's stores, the log first.
pub(crate) struct Stores {
    pub(crate) timeouts: DiskTimeouts,
    pub(crate) all: Mutex<Vec<Arc<MonitoredStore>>>,
    /// Names the hung disk for which the node is not ready.
    pub(crate) hung: watch::Sender<Option<String>>,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct DiskTimeouts {
    pub(crate) stall: Duration,
    pub(crate) exit: Duration,
}

/// A store with its latest measurements.
pub(crate) struct MonitoredStore {
    pub(crate) store: Box<dyn Store>,
    pub(crate) health: Mutex<StoreHealth>,
    log_folder: PathBuf,
}

impl Defect {
    /// Returns an empty report, for the store to fill in.
    pub fn new(hub: HubId, partition: PartitionId) -> Self {
        Self {
            hub,
            partition,
            repairable: 0,
            lost: 0,
            is_catching_up: false,
        }
    }

    /// Returns whether other nodes may have items that this replica lacks.
    pub(crate) fn is_behind(&self) -> bool {
        self.repairable > 0 || self.is_catching_up
    }
}

impl StoreHealth {
    pub(crate) fn accepts_writes(&self) -> bool {
        !self.is_stalled && self.error.is_none() && self.space != Space::Full
    }
}

impl Space {
    pub(crate) fn of_database(free: f64, size: f64) -> Self {
        if free < FULL_BYTES.min(size * FULL_RATIO) {
            Self::Full
        } else if free < NEARLY_FULL_BYTES.min(size * NEARLY_FULL_RATIO) {
            Self::NearlyFull
        } else {
            Self::Sufficient
        }
    }
}

impl Default for DiskTimeouts {
    fn default() -> Self {
        Self {
            stall: Duration::from_secs(8),
            exit: Duration::from_secs(60),
        }
    }
}

impl Stores {
    pub(crate) fn new(timeouts: DiskTimeouts) -> Self {
        Self {
            timeouts,
            all: Mutex::default(),
            hung: watch::Sender::default(),
        }
    }

    pub(crate) fn add(&self, store: Box<dyn Store>) -> Arc<MonitoredStore> {
        let mut all = self.all.lock();
        let health = StoreHealth {
            name: store.name().to_owned(),
            is_database: store.reserve_bytes().is_none(),
            ..StoreHealth::default()
        };
        let log_folder = all
            .first()
            .map_or(store.folder(), |log| log.store.folder())
            .to_owned();
        let monitored = Arc::new(MonitoredStore {
            store,
            health: Mutex::new(health),
            log_folder,
        });
        all.push(monitored.clone());
        monitored
    }

    pub(crate) async fn health(&self, check: Check) -> Vec<StoreHealth> {
        let all = self.all.lock().clone();
        join_all(all.iter().map(|store| store.report(check))).await
    }
}

impl MonitoredStore {
    async fn report(&self, check: Check) -> StoreHealth {
        let defects = self.store.defects(check).await;
        StoreHealth {
            defects,
            ..self.health.lock().clone()
        }
    }

    /// Records the free space. Blocks.
    pub(crate) fn measure_space(&self) -> io::Result<()> {
        let folder = self.store.folder();
        let disk = FreeSpace::of(folder)?;
        let (free, size) = (disk.free as f64, disk.size as f64);
        let is_on_log_disk = folder.metadata()?.dev() == self.log_folder.metadata()?.dev();
        let space = match (self.store.reserve_bytes(), Space::of_database(free, size)) {
            (Some(reserve), _) if free < reserve as f64 || free == 0.0 => {
                if is_on_log_disk && !self.store.is_in_use() {
                    Space::FullButUnused
                } else {
                    Space::Full
                }
            }
            (Some(_), Space::Full) => Space::NearlyFull,
            (_, space) => space,
        };
        let mut health = self.health.lock();
        health.is_on_log_disk = is_on_log_disk;
        health.free_bytes = free;
        health.space = space;
        Ok(())
    }
}
