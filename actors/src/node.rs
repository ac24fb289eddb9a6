//! A node's per-hub state that does not depend on leadership, and the requests served from it.

pub(crate) mod access;
pub(crate) mod admission;
pub(crate) mod alarms;
pub mod auth;
mod credential;
mod definitions;
pub(crate) mod device_stream;
pub(crate) mod drain;
pub(crate) mod entry_quota;
pub mod events;
pub(crate) mod export;
pub(crate) mod feed;
pub mod files;
mod history;
pub(crate) mod identity_quota;
pub mod jobs;
pub(crate) mod link;
pub mod loss;
pub(crate) mod method;
pub(crate) mod metrics;
pub(crate) mod offload;
pub(crate) mod oidc;
pub(crate) mod passwords;
pub(crate) mod query;
pub mod random;
pub(crate) mod readers;
pub(crate) mod report;
pub(crate) mod revocation;
pub(crate) mod routing;
pub(crate) mod session;
pub(crate) mod settings;
mod short_tasks;
pub mod sink;
pub mod site;
pub(crate) mod throttle;
pub(crate) mod timings;
pub mod trouble;
pub(crate) mod twin;
pub mod unread;

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU16, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use dashmap::DashMap;
use roost_cluster::{Cluster, Handoff, Hub, MetaState, PartitionHandle, Role};
use roost_model::document::{
    Ceilings, Document, DocumentKey, RestoreGrace, SettingsSection, SiteRole,
};
use roost_model::pool::SharedPool;
use roost_model::routing::HubRouting;
use roost_model::{
    ConnectionEpoch, ErrorCode, Identity, Limits, NodeId, PartitionId, SequenceNumber, partition_of,
};
use roost_partition::Gaps;
use tokio::sync::watch;

use crate::wire::Call;
use crate::wire::error::HubError;
use crate::wire::queue::ReceivedMessage;
use crate::wire::reply::ReplyPort;
use crate::wire::request::{AtNode, Request};
use device_stream::DeviceStreams;
use device_stream::offer::StreamOffer;
use drain::DrainPacer;
use files::{FileStorage, Files};
use identity_quota::IdentityCounts;
use link::LinkHandle;
use method::{Invocations, MethodRequest};
use metrics::InstanceCounter;
use query::IndexUseReports;
use readers::ReaderTable;
use session::EdgeSession;
use session::table::Sessions;
use settings::{Settings, TrustCache};
use short_tasks::ShortTasks;
use sink::Connector;
use timings::Timings;
use trouble::Troubles;

/// The state shared by the actors, the links and the clients of one hub on one node.
#[derive(Debug)]
pub struct Context {
    pub cluster: Cluster,
    pub hub: Hub,
    pub node: Arc<NodeResources>,
    pub(crate) device_actors: InstanceCounter,
    pub(crate) pumps: InstanceCounter,
    /// The runtime on which all tasks are spawned. Callers may be on other threads, which serve client connections.
    pub(crate) runtime: tokio::runtime::Handle,
    pub(crate) handoff: Handoff,
    pub meta: watch::Receiver<Arc<MetaState>>,
    pub(crate) timings: Timings,
    pub(crate) dispatcher: Arc<dyn Dispatch>,
    pub(crate) sessions: Sessions,

    pub(crate) trust: TrustCache,
    pub(crate) access_cache: access::AccessCache,
    pub(crate) links: DashMap<PartitionId, LinkHandle>,
    pub(crate) invocations: Invocations,
    pub(crate) streams: DeviceStreams,
    /// The event stream readers that are connected to this node.
    pub(crate) readers: ReaderTable,
    /// Round-robin counter that selects the first partition to poll for feedback, so that none is starved.
    pub(crate) feedback_cursor: AtomicU16,
    /// The same for file notifications. With one counter, alternating polls would never begin at every other partition.
    pub notification_cursor: AtomicU16,
    /// Selects the address at which the other site is called.
    pub(crate) peer_cursor: AtomicUsize,

    /// One permit for each query over devices' events that may run at once.
    history_permits: tokio::sync::Semaphore,
    /// Bounds the memory of the passes that summarize readings.
    pub(crate) summary_permits: tokio::sync::Semaphore,
    pub(crate) index_reports: IndexUseReports,
    pub(crate) identity_counts: IdentityCounts,
    pub(crate) entry_credits: entry_quota::EntryCredits,
    pub(crate) troubles: Troubles,
    pub files: Files,
    pub(crate) admission: admission::Admission,
    pub(crate) throttle: throttle::Throttle,
    pub(crate) feed: feed::Feed,
    unread: unread::UnreadCache,
    pub(crate) oidc: oidc::OidcState,
    pub(crate) reader_positions: report::ReaderPositions,
    pub samples: parking_lot::Mutex<Vec<crate::wire::report::HubSample>>,
    pub metric_cache: jobs::MetricCache,
    pub(crate) layering: jobs::LayeringCache,
    definitions: definitions::DefinitionCache,
    pub downloads: parking_lot::Mutex<jobs::Downloads>,
}

/// The resources that all hubs of a node share.
#[derive(Debug)]
pub struct NodeResources {
    /// One permit for each query that may run at once.
    pub(crate) query_permits: SharedPool,
    short_tasks: OnceLock<ShortTasks>,
    pub(crate) drain: DrainPacer,
    pub(crate) passwords: passwords::PasswordHasher,
    /// The number of sessions in all hubs, updated once a second.
    pub(crate) sessions: AtomicUsize,
    /// Opens routing endpoints. If `None`, routes are refused.
    pub connector: Option<Arc<dyn Connector>>,
    /// Where file contents are stored. If `None`, uploads are refused.
    pub(crate) file_storage: Option<FileStorage>,
    /// If `None`, retention does not wait for kept sessions.
    find_unread: Option<unread::FindUnread>,
}

impl NodeResources {
    pub(crate) fn new(
        connector: Option<Arc<dyn Connector>>,
        file_storage: Option<FileStorage>,
        find_unread: Option<unread::FindUnread>,
    ) -> NodeResources {
        // Use at least two, so that one long query does not block all others.
        let processors = std::thread::available_parallelism().map_or(2, |count| count.get().max(2));
        NodeResources {
            query_permits: SharedPool::new(processors),
            short_tasks: OnceLock::new(),
            drain: DrainPacer::default(),
            passwords: passwords::PasswordHasher::new(processors),
            sessions: AtomicUsize::new(0),
            connector,
            file_storage,
            find_unread,
        }
    }
}

/// An item that the hub pushes to a connected device.
#[derive(Debug)]
pub enum Delivery {
    /// A direct method, which the device must respond to.
    Method(MethodRequest),
    /// A cloud-to-device message, which the device must settle.
    Message(Box<ReceivedMessage>),
    /// The desired properties have changed.
    Desired {
        /// The new `$version`.
        version: u64,
        /// JSON with `$version`: the changed properties, or all of them.
        patch: Bytes,
    },
    /// A stream request, which the device must accept or reject.
    Stream(Box<StreamOffer>),
}

/// Passes a call to its handler on this node. A trait, so that senders need not import the handlers.
pub(crate) trait Dispatch: std::fmt::Debug + Send + Sync {
    fn dispatch(&self, context: &Arc<Context>, call: Call);
}

/// Serves a request that any node answers.
pub(crate) trait ServeAtNode: Request<Server = AtNode, Address = ()> {
    /// Runs on the task that received the request, in the order of arrival, and must not block.
    fn serve(self, context: &Arc<Context>, reply: ReplyPort<Self::Answer>);
}

/// Registers the names, units and meanings of this layer's metrics, for the endpoint's HELP lines.
pub fn describe() {
    metrics::describe_metrics();
    method::describe_metrics();
    routing::describe_metrics();
    files::describe_metrics();
    jobs::describe_metrics();
    alarms::describe_metrics();
    oidc::describe_metrics();
    throttle::describe_metrics();
}

impl Context {
    pub(crate) fn new(
        hub: Hub,
        timings: Timings,
        node: Arc<NodeResources>,
        dispatcher: Arc<dyn Dispatch>,
    ) -> Context {
        let cluster = hub.cluster().clone();
        // Derive the first id from the incarnation, which rises with each restart, so that ids are never reused.
        let first_number = cluster.incarnation().get() << 40;
        Context {
            meta: cluster.meta(),
            entry_credits: Default::default(),
            files: Files::open(&hub, node.file_storage.as_ref()),
            runtime: tokio::runtime::Handle::current(),
            handoff: Handoff::new(&cluster),
            cluster,
            hub,
            node,
            timings,
            dispatcher,
            device_actors: InstanceCounter::default(),
            pumps: InstanceCounter::default(),
            sessions: Sessions::default(),
            trust: TrustCache::default(),
            access_cache: Default::default(),
            links: DashMap::new(),
            invocations: Invocations::new(first_number),
            streams: DeviceStreams::default(),
            readers: ReaderTable::new(first_number),
            feedback_cursor: AtomicU16::new(0),
            notification_cursor: AtomicU16::new(0),
            peer_cursor: AtomicUsize::new(0),
            summary_permits: tokio::sync::Semaphore::new(2),
            history_permits: tokio::sync::Semaphore::new(history::MAX_RUNNING_QUERIES),
            index_reports: IndexUseReports::default(),
            identity_counts: IdentityCounts::default(),
            troubles: Troubles::default(),
            admission: Default::default(),
            throttle: Default::default(),
            feed: Default::default(),
            unread: unread::UnreadCache::default(),
            oidc: Default::default(),
            reader_positions: Default::default(),
            samples: Default::default(),
            metric_cache: Default::default(),
            layering: Default::default(),
            definitions: Default::default(),
            downloads: Default::default(),
        }
    }

    /// Returns the current meta state. See [`Cluster::meta_state`].
    pub fn meta_state(&self) -> Arc<MetaState> {
        self.cluster.meta_state()
    }

    /// All nodes of the cluster, this one included.
    pub fn nodes(&self) -> Vec<NodeId> {
        self.meta_state().nodes.keys().copied().collect()
    }

    /// Returns the nodes' addresses and the floating IPs, each as `host:port`.
    pub fn node_addresses(&self) -> Vec<String> {
        let meta = self.meta_state();
        let floating = meta.addresses.keys();
        let floating = floating.map(|address| SocketAddr::new(*address, 0).to_string());
        let fixed = meta.nodes.values().map(|node| node.address.clone());
        fixed.chain(floating).collect()
    }

    /// Returns whether `node` is this node or is connected to it.
    pub(crate) fn is_reachable(&self, node: NodeId) -> bool {
        node == self.cluster.me() || self.cluster.network().is_up(node)
    }

    /// Returns this node's replica of a partition and its term, if it is the leader and the site is the primary.
    pub fn leader_replica(&self, partition: PartitionId) -> Option<(PartitionHandle, u64)> {
        let replica = self.hub.partition(partition)?;
        let Role::Leader { term } = *replica.role().borrow() else {
            return None;
        };
        (self.hub.site_role() == SiteRole::Primary).then_some((replica, term))
    }

    /// Looks up an open session on this node.
    pub(crate) fn session(
        &self,
        identity: &Identity,
        epoch: ConnectionEpoch,
    ) -> Option<Arc<EdgeSession>> {
        self.sessions
            .get(self.partition_of(identity)?, identity, epoch)
    }

    pub(crate) fn settings(&self) -> Option<Settings> {
        Settings::of(self.meta_state(), self.hub.id())
    }

    /// Returns whether data may be deleted by age: the cluster's clock has settled, and no restore's grace period is running.
    pub(crate) fn may_drop_by_age(&self) -> bool {
        self.cluster.may_drop_by_age()
            && self.stored::<RestoreGrace>().until <= self.cluster.clock().now()
    }

    /// Returns the hub's singleton document of type `D`, or the default if it is missing or unreadable.
    pub fn stored<D: Document + Default>(&self) -> D {
        let meta = self.meta_state();
        let stored = meta.document(self.hub.id(), &DocumentKey::of::<D>(""));
        stored
            .and_then(|stored| stored.read().ok())
            .unwrap_or_default()
    }

    /// Returns the operator's ceiling on `limits.max_identities`.
    pub(crate) fn identity_ceiling(&self) -> Option<u64> {
        self.stored::<Ceilings>().get("limits.max_identities")
    }

    /// Returns a section of the hub's settings. Ceilings are applied here too, because an upgrade can raise a default.
    pub(crate) fn section<S: SettingsSection>(&self) -> Result<S, HubError> {
        let section = self.uncapped_section::<S>()?;
        let capped = self.stored::<Ceilings>().lower(section);
        capped.map_err(|error| HubError::new(ErrorCode::ServerError, error.to_string()))
    }

    /// Returns a section of the hub's settings, without the ceilings.
    pub fn uncapped_section<S: SettingsSection>(&self) -> Result<S, HubError> {
        let limits = self.limits();
        let meta = self.meta_state();
        let stored = meta.document(self.hub.id(), &DocumentKey::of::<S>(""));
        S::resolve(stored, &limits).map_err(|error| {
            let reason = format!("the {} cannot be read: {error}", S::KIND.name());
            HubError::new(ErrorCode::ServerError, reason)
        })
    }

    /// Returns the hub's routing, or `None` if it was never set.
    pub(crate) fn routing(&self) -> Option<Arc<HubRouting>> {
        self.meta_state().routing.get(&self.hub.id()).cloned()
    }

    /// Spawns a long-lived task on the node's runtime. It is cancelled when the hub is deleted.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        let _entered = self.runtime.enter();
        self.hub.spawn(task);
    }

    /// Returns the node's executor for short tasks, starting it if needed.
    pub(crate) fn short_tasks(&self) -> &ShortTasks {
        self.node
            .short_tasks
            .get_or_init(|| ShortTasks::start(self.handoff.clone(), self.runtime.clone()))
    }

    /// Returns the error for a hub that is not in the meta state, because it is starting or deleted.
    pub fn missing_hub_error(&self) -> HubError {
        if !self.hub.is_deleted() {
            HubError::unavailable("the hub is starting")
        } else {
            HubError::deleted()
        }
    }

    /// Fails with 401001 once the hub is deleted, which ends every retry loop.
    pub fn check_not_deleted(&self) -> Result<(), HubError> {
        if self.hub.is_deleted() {
            return Err(HubError::deleted());
        }
        Ok(())
    }

    /// Returns the partition that stores an identity.
    pub(crate) fn try_partition_of(&self, identity: &Identity) -> Result<PartitionId, HubError> {
        self.partition_of(identity)
            .ok_or_else(|| self.missing_hub_error())
    }

    /// Returns the hub's current limits, or the defaults if the hub does not exist, in which case nothing is served.
    pub(crate) fn limits(&self) -> Limits {
        let meta = self.meta_state();
        let hub = meta.hubs.get(&self.hub.id());
        hub.map_or_else(Limits::default, |hub| {
            hub.settings.configuration.limits.clone()
        })
    }

    /// Returns all partitions, starting at `cursor`, and advances it.
    pub fn polling_order(&self, cursor: &AtomicU16) -> impl Iterator<Item = PartitionId> + use<> {
        let count = self.partition_count().max(1);
        let first = cursor.fetch_add(1, Ordering::Relaxed) % count;
        (first..count).chain(0..first).map(PartitionId)
    }

    /// Returns whether `host` is a name or alias of the hub.
    pub(crate) fn is_hub(&self, host: &str) -> bool {
        let meta = self.meta_state();
        let settings = meta.hubs.get(&self.hub.id()).map(|hub| &hub.settings);
        settings.is_some_and(|settings| settings.hosts().any(|name| name.matches(host)))
    }

    /// The number of partitions; zero before the cluster is formed.
    pub(crate) fn partition_count(&self) -> u16 {
        self.meta_state()
            .hubs
            .get(&self.hub.id())
            .map_or(0, |hub| hub.placement.len() as u16)
    }

    /// Adds the numbers before the hub's first event to the gaps of one of its partitions.
    pub(crate) fn with_initial_gap(&self, mut gaps: Gaps) -> Gaps {
        let first = self.meta_state().first_events.get(&self.hub.id()).copied();
        gaps.merge(first.map(|first| SequenceNumber::FIRST..first).as_slice());
        gaps
    }

    /// Returns an identity's partition, or `None` before the cluster is formed.
    pub(crate) fn partition_of(&self, identity: &Identity) -> Option<PartitionId> {
        let count = self.partition_count();
        (count > 0).then(|| partition_of(&identity.device, count))
    }
}
