//! A node's state for a hub's files: the content store, and the repair progress of its replicas.

mod holds;
mod metrics;
pub(crate) mod ownership;
mod peers;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use parking_lot::Mutex;
use roost_cluster::Hub;
use roost_cluster::rpc::Stream;
use roost_files::{FileStore, HubFolder};
use roost_model::document::FileStoreSettings;
use roost_model::file::{BlockRecord, FileOverhead, UploadId};
use roost_model::routing::{Endpoint, EndpointType, Failure, FailureKind};
use roost_model::{ETag, ErrorCode, HubId, NodeId, PartitionId, Timestamp};
use roost_partition::NotificationLimits;
use tokio::sync::watch;
use tokio::time::Instant;

use self::holds::Holds;
pub(crate) use self::metrics::{FileMetrics, describe_metrics};
use super::Context;
use super::sink::{Confinement, Destination, ObjectStore};
use crate::wire::error::HubError;
use crate::wire::files::{FileUsage, MissingFiles};

/// The name of the file store in health reports.
pub(crate) const STORE_NAME: &str = "files";
/// The maximum number of queued file notifications per partition.
const MAX_WAITING_NOTIFICATIONS: u64 = 1_000_000;

/// Where a node keeps the bytes of files.
#[derive(Debug, Clone)]
pub struct FileStorage {
    /// The root folder, with a subfolder for each hub, named by its number.
    pub dir: PathBuf,
    pub options: roost_files::Options,
}

/// The state of one hub's files at this node.
#[derive(Debug)]
pub struct Files {
    store: Result<FileStore, HubError>,
    pub(crate) folder: Option<HubFolder>,
    min_free_bytes: u64,
    /// The requests that health checks send to the replicas' repair tasks.
    pub(crate) requests: watch::Sender<RepairRequests>,
    last_stamp: Mutex<u64>,
    /// The repair progress of each hosted replica.
    pub(crate) progress: watch::Sender<BTreeMap<PartitionId, RepairProgress>>,
    pub(crate) holds: Holds,
    /// The partition leaders' latest usage reports, and when they were requested.
    pub usage: tokio::sync::Mutex<Option<(Instant, UsageReports)>>,
    /// The size of the bodies that this node is receiving.
    pub reserved_bytes: AtomicU64,
}

/// The leaders' reports, by partition.
pub type UsageReports = Vec<(FileUsage, FileOverhead)>;

/// A replica's progress in checking that every file in its tables is on its disk.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct RepairProgress {
    pub(crate) checked: ETag,
    pub(crate) missing: MissingFiles,
    /// A truncated list of the uploads that no reachable node has.
    pub(crate) lost: Vec<UploadId>,
    /// The value of [`RepairRequests::checks`] when the last finished pass began.
    pub(crate) served_checks: u64,
}

/// Request counters. Incrementing one triggers a repair pass.
#[derive(Debug, Clone, Default)]
pub(crate) struct RepairRequests {
    /// A pass over new files and failed reads.
    pub(crate) checks: u64,
    /// A pass over all files and folders, because the hub's folder was adopted.
    pub(crate) adoptions: u64,
    /// A pass over all files of one partition.
    pub(crate) verifications: BTreeMap<PartitionId, u64>,
}

impl FileStorage {
    /// Returns the path of a hub's folder within `dir`, the node's file storage folder.
    pub fn folder_of(dir: &Path, hub: HubId) -> PathBuf {
        dir.join(hub.0.to_string())
    }
}

impl Files {
    pub(super) fn open(hub: &Hub, storage: Option<&FileStorage>) -> Files {
        let store = match storage {
            None => Err(HubError::new(
                ErrorCode::DefaultStorageEndpointNotConfigured,
                "file storage is not available on this node",
            )),
            Some(FileStorage { dir, options }) => {
                let folder = FileStorage::folder_of(dir, hub.id());
                let peers = Arc::new(peers::HubPeers(hub.clone()));
                FileStore::open(&folder, peers, options.clone()).map_err(|error| {
                    tracing::error!(folder = %folder.display(), %error, "cannot open the file storage folder");
                    HubError::unavailable("this node cannot open its file storage folder")
                })
            }
        };
        Files {
            store,
            min_free_bytes: storage.map_or(0, |storage| storage.options.min_free_bytes),
            progress: watch::Sender::default(),
            folder: storage.map(|storage| storage.hub_folder(hub.id())),
            requests: watch::Sender::default(),
            holds: Holds::default(),
            last_stamp: Mutex::default(),
            usage: Default::default(),
            reserved_bytes: AtomicU64::new(0),
        }
    }

    pub fn store(&self) -> Result<&FileStore, HubError> {
        self.store.as_ref().map_err(HubError::clone)
    }

    fn is_disk_full(&self) -> bool {
        let free = self.store.as_ref().ok().map(FileStore::free_bytes);
        matches!(free, Some(Ok(free)) if free < self.min_free_bytes)
    }

    /// Returns a stamp that orders writes of one block: cluster time in microseconds, strictly increasing on this node.
    pub fn next_stamp(&self, now: Timestamp) -> u64 {
        let mut last = self.last_stamp.lock();
        *last = BlockRecord::stamp_at(now).max(*last + 1);
        *last
    }

    /// Whether a backup needs the bytes of files that have been deleted or replaced since it began.
    pub fn is_held(&self) -> bool {
        self.holds.is_active()
    }
}

impl Context {
    /// Returns whether so many of a partition's replicas have a full disk that no quorum can store a file.
    ///
    /// Asks the other nodes only if this node's disk is full. Otherwise their lack of space is detected when the write
    /// fails.
    pub(crate) async fn lacks_space_for_files(&self, partition: PartitionId) -> bool {
        if !self.files.is_disk_full() {
            return false;
        }
        let mut full = self.cluster.nodes_with_full_store(STORE_NAME).await;
        full.insert(self.cluster.me());
        let meta = self.meta_state();
        let replicas = meta.replicas(self.hub.id(), partition);
        replicas.iter().filter(|node| full.contains(node)).count() * 2 >= replicas.len()
    }

    /// Opens the object store of one of the hub's endpoints.
    pub async fn object_store(&self, name: &str) -> Result<Arc<dyn ObjectStore>, Failure> {
        let not_found = |reason: String| Failure::new(FailureKind::NotFound, reason);
        let routing = self.routing().unwrap_or_default();
        let found = routing.document.endpoints.get(name);
        let (kind, endpoint) =
            found.ok_or_else(|| not_found(format!("the hub has no endpoint {name}")))?;
        self.open_object_store(kind, endpoint, false).await
    }

    /// Opens an object store with the network restrictions of the hub's endpoints. The first hub is exempt from them
    /// unless `is_confined` is set.
    pub async fn open_object_store(
        &self,
        kind: EndpointType,
        endpoint: &Endpoint,
        is_confined: bool,
    ) -> Result<Arc<dyn ObjectStore>, Failure> {
        let not_found = |reason: String| Failure::new(FailureKind::NotFound, reason);
        let routing = self.routing().unwrap_or_default();
        let (Some(connector), Some(hub)) = (&self.node.connector, self.hub.name()) else {
            return Err(not_found(
                "endpoints are not available on this node".to_owned(),
            ));
        };
        let destination = Destination {
            hub,
            partition: PartitionId(0),
            kind,
            endpoint: endpoint.clone(),
            file_name: String::new(),
        };
        let is_confined = is_confined || self.hub.id() != roost_cluster::FIRST_HUB;
        let confinement = is_confined.then(|| Confinement {
            nodes: self.node_addresses(),
            identity: routing.identity(),
            is_enforced: true,
            ..Confinement::default()
        });
        connector
            .open_object_store(&destination, confinement.as_ref())
            .await
    }
}

pub fn notification_limits(settings: &FileStoreSettings) -> NotificationLimits {
    NotificationLimits {
        ttl: settings.notification_ttl,
        max_deliveries: settings.max_notification_deliveries,
        max_waiting: MAX_WAITING_NOTIFICATIONS,
    }
}

/// Serves a stream that another node's file store has opened.
pub(crate) async fn serve_stream(context: Arc<Context>, from: NodeId, stream: Stream) {
    if let Ok(store) = context.files.store() {
        store.serve(from, peers::pipe(stream)).await;
    }
}
