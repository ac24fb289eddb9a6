//! The state that all operations of a store share: its disk, and the bounds on memory, threads and open files.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use roost_model::file::UploadId;
use roost_model::{NodeId, PartitionId};
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::{Instant, timeout};

use crate::block::UploadKey;
use crate::disk::Disk;
use crate::error::{ReplicaError, WriteError};
use crate::options::Options;
use crate::peers::{MAX_MESSAGE_BYTES, Peers};

/// Maximum concurrent writes per upload, so that no upload takes all of `max_writes`.
const WRITES_PER_UPLOAD: usize = 32;
/// Maximum concurrent large syncs, which bounds the delay of the Raft log's fsync.
const MAX_LARGE_SYNCS: usize = 2;
/// Maximum concurrent block fetches.
const MAX_FETCHES: usize = 8;
/// Maximum reads served concurrently.
const MAX_SERVED_READS: usize = 32;
/// Maximum concurrent `Seal` requests, each of which stores a manifest. Further requests are refused.
const MAX_SEALS: usize = 4096;
/// Maximum failed reads remembered per partition. The periodic check finds any others.
const MAX_FAILED_READS: usize = 1024;
/// How long writes avoid waiting for a replica after it was slow or timed out.
const SUSPECT_PERIOD: Duration = Duration::from_secs(5);

pub(crate) struct Shared {
    pub(crate) disk: Disk,
    pub(crate) peers: Arc<dyn Peers>,
    pub(crate) options: Options,
    pub(crate) runtime: Handle,
    pub(crate) large_syncs: Semaphore,
    pub(crate) fetches: Semaphore,
    pub(crate) served_reads: Semaphore,
    pub(crate) seals: Semaphore,
    io_threads: Arc<Semaphore>,
    writes: Arc<Semaphore>,
    replicas: Mutex<BTreeMap<NodeId, Arc<Replica>>>,
    activities: Mutex<Activities>,
    /// The uploads that this node could not read from its disk.
    pub(crate) failed_reads: Mutex<BTreeMap<PartitionId, BTreeSet<UploadId>>>,
}

/// Buffer and health state of a node that this one writes to or reads from, including itself.
pub(crate) struct Replica {
    /// One permit for each byte that may be queued for it.
    pub(crate) buffer: Arc<Semaphore>,
    suspect_until: Mutex<Option<Instant>>,
}

/// The in-flight state of one upload on this node. Dropped with its last user.
pub(crate) struct Activity {
    /// The total size of the upload's unfinished blocks. Each block's writer holds one reference.
    pub(crate) in_flight: Arc<AtomicU64>,
    /// Held while its blocks are fetched, so that none is fetched twice.
    pub(crate) fetching: tokio::sync::Mutex<()>,
    writes: Arc<Semaphore>,
}

#[derive(Default)]
struct Activities {
    uploads: BTreeMap<UploadKey, Weak<Activity>>,
    /// The length at which dead entries are removed next.
    prune_at: usize,
}

/// A permit to send one block or list.
pub(crate) struct WriteSlot {
    _activity: Arc<Activity>,
    _permits: [OwnedSemaphorePermit; 2],
}

// === impl Shared ===

impl Shared {
    pub(crate) fn new(
        disk: Disk,
        peers: Arc<dyn Peers>,
        mut options: Options,
        runtime: Handle,
    ) -> Shared {
        options.max_writes = options.max_writes.max(1);
        options.peer_buffer_bytes = options.peer_buffer_bytes.max(MAX_MESSAGE_BYTES);
        Shared {
            io_threads: Arc::new(Semaphore::new(options.io_threads.max(1))),
            writes: Arc::new(Semaphore::new(options.max_writes)),
            large_syncs: Semaphore::new(MAX_LARGE_SYNCS),
            fetches: Semaphore::new(MAX_FETCHES),
            served_reads: Semaphore::new(MAX_SERVED_READS),
            seals: Semaphore::new(MAX_SEALS),
            replicas: Mutex::default(),
            activities: Mutex::default(),
            failed_reads: Mutex::default(),
            disk,
            peers,
            options,
            runtime,
        }
    }

    /// Runs a disk operation on one of the store's blocking threads.
    pub(crate) async fn on_disk<T, E>(
        self: &Arc<Self>,
        operation: impl FnOnce(&Disk) -> Result<T, E> + Send + 'static,
    ) -> Result<T, E>
    where
        T: Send + 'static,
        E: From<io::Error> + Send + 'static,
    {
        let permit = self.io_threads.clone().acquire_owned().await;
        let shared = self.clone();
        let (sender, result) = oneshot::channel();
        let operation = Box::new(move || {
            let _permit = permit;
            let _ = sender.send(operation(&shared.disk));
        });
        let running = {
            let _runtime = self.runtime.enter();
            (self.options.run_blocking)(operation)
        };
        running.await?;
        result.await.map_err(io::Error::other)?
    }

    /// Applies the peer timeout to `response`, and if it expires, marks `node` as suspect so that writes avoid waiting
    /// for it.
    pub(crate) async fn within_peer_timeout<T>(
        &self,
        node: NodeId,
        response: impl Future<Output = Result<T, ReplicaError>>,
    ) -> Result<T, ReplicaError> {
        timeout(self.options.peer_timeout, response)
            .await
            .unwrap_or_else(|_| {
                self.replica(node).mark_suspect();
                Err(ReplicaError::timed_out())
            })
    }

    /// Acquires a slot for a write that uses as much memory as `weight` blocks in flight.
    pub(crate) async fn write_slot(
        &self,
        key: UploadKey,
        weight: usize,
    ) -> Result<WriteSlot, WriteError> {
        let activity = self.activity(key);
        let weight = u32::try_from(weight.min(self.options.max_writes)).unwrap_or(u32::MAX);
        let permits = async {
            let upload_permit = activity.writes.clone().acquire_owned().await.ok()?;
            let store_permit = self.writes.clone().acquire_many_owned(weight).await.ok()?;
            Some([upload_permit, store_permit])
        };
        let permits = timeout(self.options.queue_timeout, permits).await;
        Ok(WriteSlot {
            _permits: permits.ok().flatten().ok_or(WriteError::Busy)?,
            _activity: activity,
        })
    }

    pub(crate) fn record_failed_read(&self, key: UploadKey) {
        let mut failed_reads = self.failed_reads.lock();
        let uploads = failed_reads.entry(key.partition).or_default();
        if uploads.len() < MAX_FAILED_READS {
            uploads.insert(key.upload);
        }
    }

    pub(crate) fn replica(&self, node: NodeId) -> Arc<Replica> {
        let new = || Replica {
            buffer: Arc::new(Semaphore::new(self.options.peer_buffer_bytes)),
            suspect_until: Mutex::default(),
        };
        let mut replicas = self.replicas.lock();
        replicas
            .entry(node)
            .or_insert_with(|| Arc::new(new()))
            .clone()
    }

    pub(crate) fn activity(&self, key: UploadKey) -> Arc<Activity> {
        let mut activities = self.activities.lock();
        if let Some(activity) = activities.uploads.get(&key).and_then(Weak::upgrade) {
            return activity;
        }
        if activities.uploads.len() >= activities.prune_at {
            activities
                .uploads
                .retain(|_, activity| activity.strong_count() > 0);
            activities.prune_at = activities.uploads.len() * 2 + 64;
        }
        let activity = Arc::new(Activity {
            in_flight: Arc::default(),
            fetching: tokio::sync::Mutex::new(()),
            writes: Arc::new(Semaphore::new(WRITES_PER_UPLOAD)),
        });
        activities.uploads.insert(key, Arc::downgrade(&activity));
        activity
    }
}

// === impl Replica ===

impl Replica {
    pub(crate) fn is_suspect(&self) -> bool {
        self.suspect_until
            .lock()
            .is_some_and(|until| Instant::now() < until)
    }

    pub(crate) fn mark_suspect(&self) {
        *self.suspect_until.lock() = Some(Instant::now() + SUSPECT_PERIOD);
    }
}

// === impl Activity ===

impl Activity {
    /// Returns whether this node is receiving a block of the upload.
    pub(crate) fn is_receiving(&self) -> bool {
        Arc::strong_count(&self.in_flight) > 1
    }
}
