//! The hubs of a node: one [`ActorSystem`] for each, started and stopped to match the meta state.

mod file_health;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use parking_lot::RwLock;
use roost_cluster::{Cluster, spawn_boxed};
use roost_model::{ErrorCode, HubId};
use tokio::runtime::Handle;

use crate::node::NodeResources;
use crate::node::files::FileStorage;
use crate::node::metrics::Gauges;
use crate::node::sink::Connector;
use crate::node::timings::Timings;
use crate::node::unread::FindUnread;
use crate::replica::erase_deleted_hubs;
use crate::system::ActorSystem;
use crate::wire::session::CloseReason;

/// How often credentials are checked for expiry and gauges are set.
const HOUSEKEEPING_INTERVAL: Duration = Duration::from_secs(1);

/// All hubs of the cluster, as one node serves them. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Hubs {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    runtime: Handle,
    timings: Timings,
    node: Arc<NodeResources>,
    first: ActorSystem,
    additional: RwLock<BTreeMap<HubId, ActorSystem>>,
}

impl Hubs {
    /// Starts serving every hub that the cluster has or will have. Call it once for a node.
    ///
    /// Without a `connector` this node refuses new routes and delivers none. Without `files` it stores no files. Without
    /// `find_unread`, retention does not wait for kept sessions.
    pub fn start(
        cluster: Cluster,
        timings: Timings,
        connector: Option<Arc<dyn Connector>>,
        files: Option<FileStorage>,
        find_unread: Option<FindUnread>,
    ) -> Hubs {
        if let Some(files) = &files {
            spawn_boxed(erase_deleted_hubs(cluster.clone(), files.clone()));
        }
        let node = Arc::new(NodeResources::new(connector, files, find_unread));
        let first = ActorSystem::for_hub(cluster.first_hub(), timings.clone(), Arc::clone(&node));
        let inner = Arc::new(Inner {
            runtime: Handle::current(),
            timings,
            node,
            first,
            additional: RwLock::default(),
        });
        if let Some(storage) = inner.node.file_storage.clone() {
            let hubs = Arc::downgrade(&inner);
            cluster.monitor_store(Box::new(file_health::FileHealth { hubs, storage }));
        }
        let hubs = Hubs { inner };
        spawn_boxed(hubs.clone().close_sessions_when_disk_hangs());
        spawn_boxed(hubs.clone().close_sessions_when_withheld());
        spawn_boxed(hubs.clone().start_new_hubs());
        spawn_boxed(hubs.clone().run_housekeeping());
        hubs
    }

    /// The hub that the cluster was, or will be, formed with.
    pub fn first(&self) -> ActorSystem {
        self.inner.first.clone()
    }

    /// Returns the hub `id` if it is in this node's meta state, starting it if needed.
    pub fn get(&self, id: HubId) -> Option<ActorSystem> {
        let inner = &self.inner;
        if id == inner.first.cluster_hub().id() {
            return Some(self.first());
        }
        let hub = self.cluster().hub(id)?;
        if let Some(system) = inner.additional.read().get(&id) {
            return Some(system.clone());
        }
        // The caller may be on a thread that serves client connections, outside the actor runtime.
        let _entered = inner.runtime.enter();
        let mut additional = inner.additional.write();
        let system = additional.entry(id).or_insert_with(|| {
            let system = ActorSystem::for_hub(hub, inner.timings.clone(), Arc::clone(&inner.node));
            spawn_boxed(self.clone().remove_when_deleted(system.clone()));
            system
        });
        Some(system.clone())
    }

    /// Looks up a hub by name or alias, ignoring case and any port.
    pub fn named(&self, host: &str) -> Option<ActorSystem> {
        let id = self.cluster().meta_state().hub_named(host)?;
        self.get(id)
    }

    /// Returns all hubs, sorted by id.
    pub fn all(&self) -> Vec<ActorSystem> {
        let mut ids = BTreeSet::from([self.inner.first.cluster_hub().id()]);
        ids.extend(self.cluster().meta_state().hubs.keys());
        ids.into_iter().filter_map(|id| self.get(id)).collect()
    }

    pub fn cluster(&self) -> &Cluster {
        self.inner.first.cluster()
    }

    /// Ends this node's sessions in all hubs; their devices reconnect elsewhere.
    pub fn close_sessions(&self) {
        self.all().iter().for_each(ActorSystem::close_sessions);
    }

    /// Disconnects all devices, so that they reconnect to a node that can serve them.
    async fn close_sessions_when_disk_hangs(self) {
        let mut hung_disk = self.cluster().hung_disk();
        while hung_disk.changed().await.is_ok() {
            // In a single-node cluster, devices have no other node to reconnect to.
            if hung_disk.borrow().is_some() && self.cluster().meta_state().nodes.len() > 1 {
                self.close_sessions();
            }
        }
    }

    /// Disconnects all devices when this restored node gives way to another cluster.
    async fn close_sessions_when_withheld(self) {
        let mut withheld = self.cluster().withheld();
        while withheld.changed().await.is_ok() {
            if withheld.borrow().is_some() {
                self.close_sessions();
            }
        }
    }

    async fn start_new_hubs(self) {
        let mut meta = self.cluster().meta();
        loop {
            // Looking a hub up starts it.
            self.all();
            if meta.changed().await.is_err() {
                return;
            }
        }
    }

    async fn remove_when_deleted(self, system: ActorSystem) {
        system.cluster_hub().deleted().await;
        self.inner
            .additional
            .write()
            .remove(&system.cluster_hub().id());
        system
            .sessions()
            .close_all(CloseReason::Revoked(ErrorCode::IotHubNotFound));
    }

    /// Expires sessions and sets gauges, with one timer for all hubs.
    async fn run_housekeeping(self) {
        let mut tick = tokio::time::interval(HOUSEKEEPING_INTERVAL);
        let mut published = BTreeSet::<String>::new();
        loop {
            tick.tick().await;
            let mut labels = BTreeSet::new();
            let mut sessions = 0;
            for system in self
                .all()
                .iter()
                .filter(|one| one.cluster_hub().name().is_some())
            {
                system.expire_sessions();
                let gauges = system.gauges();
                let label = system.cluster_hub().label();
                gauges.publish(&label);
                sessions += gauges.sessions;
                labels.insert(label);
            }
            self.inner.node.sessions.store(sessions, Ordering::Relaxed);
            // The recorder cannot remove a series, so the series of deleted or renamed hubs are set to zero.
            for stale_label in published.difference(&labels) {
                Gauges::default().publish(stale_label);
            }
            published = labels;
        }
    }
}
