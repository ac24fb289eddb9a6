//! The state that the tasks of this layer share on one node.

use std::collections::BTreeMap;
use std::panic::AssertUnwindSafe;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use openraft::async_runtime::watch::WatchReceiver as _;
use parking_lot::{Mutex, RwLock};
use roost_engine::GroupId;
use roost_model::{HubId, Incarnation, NodeId, Timestamp};
use roost_partition::Reader;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::budget::BackgroundBudget;
use crate::clock::Clock;
use crate::config::ClusterSettings;
use crate::disk::{DiskPressure, Disks};
use crate::drains::Drains;
use crate::ids::partition_of_group;
use crate::lateness::Lateness;
use crate::local_addresses::LocalAddresses;
use crate::meta::MetaState;
use crate::net::restart_report::RestartCheck;
use crate::net::rpc::{ClusterIdentity, Network};
use crate::replica::confirm::{Confirmer, is_majority};
use crate::replica::elections::log_wins;
use crate::replica::group::{Group, Host};
use crate::replica::hosted_hub::HostedHub;
use crate::replica::partition::PartitionHandle;
use crate::replica::raft::machine::Machine;
use crate::replica::raft::server::RaftServer;
use crate::replica::storage::Storage;
use crate::runtime::ConsensusRuntime;
use crate::store::Stores;
use crate::time::ClusterClock;
use crate::zone::Zone;

/// A running node's handle to the cluster. Cheap to clone.
///
/// # Examples
///
/// Start a node, and find the partition of a hub that it leads:
///
/// ```
#[doc = include_str!("../doc/launch.rs")]
///
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let folder = tempfile::tempdir()?;
/// let cluster = launch(folder.path()).await?;
///
/// // The meta state lists the cluster's nodes and hubs, and where their replicas are.
/// let id = cluster.meta().borrow().hub_named("hub.example");
/// let hub = id.and_then(|id| cluster.hub(id)).ok_or("no such hub")?;
/// assert_eq!(hub.partitions().len(), 1);
/// assert_eq!(hub.status().partitions[0].leader, Some(cluster.me().get()));
///
/// cluster.shutdown().await;
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone)]
pub struct Cluster {
    pub(crate) shared: Arc<Shared>,
}

/// The node's storage, links, replicas and view of the meta state.
pub(crate) struct Shared {
    pub(crate) me: NodeId,
    pub(crate) config: ClusterSettings,
    /// The zone in this node's configuration.
    pub(crate) zone: Option<Zone>,
    /// The setting `node.standby_check_timeout`.
    pub(crate) standby_check_timeout: Option<Duration>,
    /// The setting `node.placement_reserve_bytes`.
    pub(crate) placement_reserve_bytes: Option<u64>,
    pub(crate) started: Instant,
    /// `None` if this layer shares the serving runtime, as in the simulation.
    pub(crate) consensus: Option<ConsensusRuntime>,
    /// The runtime that serves clients and runs the actors.
    pub(crate) serving: Handle,
    /// Timer delay of the serving runtime. The network measures its own runtime.
    pub(crate) lateness: Lateness,
    pub(crate) budget: BackgroundBudget,
    pub(crate) clock: Arc<ClusterClock>,
    /// `clock` as a trait object, for the layers above.
    pub(crate) time: Arc<dyn Clock>,
    pub(crate) storage: Storage,
    pub(crate) stores: Stores,
    pub(crate) disks: Arc<Disks>,
    pub(crate) network: Network,
    pub(crate) server: RaftServer,
    /// Asks the other nodes whether this one still leads.
    pub(crate) confirmer: Arc<Confirmer>,
    pub(crate) meta: OnceLock<Group>,
    pub(crate) meta_state: watch::Receiver<Arc<MetaState>>,
    /// The first hub, which exists before the cluster is formed. It is also in `hubs`.
    pub(crate) first_hub: Arc<HostedHub>,
    /// The local state of each hub. A deleted hub stays until its replicas have stopped.
    pub(crate) hubs: RwLock<BTreeMap<HubId, Arc<HostedHub>>>,
    /// The newest hub at the time the cluster admitted this incarnation of the node.
    pub(crate) last_hub_at_start: OnceLock<HubId>,
    /// The incarnations that have announced their shutdown, by node.
    pub(crate) leaving: Mutex<BTreeMap<NodeId, Incarnation>>,
    pub(crate) drains: Drains,
    /// When each group was last seen with a leader.
    pub(crate) leader_last_seen: Mutex<BTreeMap<GroupId, Instant>>,
    /// The subject and expiry time of each certificate that this node presents to clients.
    pub(crate) server_certificates: Mutex<Vec<(String, Timestamp)>>,
    pub(crate) restart_check: Arc<tokio::sync::Mutex<Option<RestartCheck>>>,
    pub(crate) addresses: LocalAddresses,
    /// Held while replicas are opened or closed. Writers of staged events share it.
    pub(crate) hosting: tokio::sync::RwLock<()>,
    /// Held while files of events are replaced, or compacted to free space.
    pub(crate) event_files: tokio::sync::Mutex<()>,
    /// The replicas that stay closed until their damaged events are repaired.
    pub(crate) damaged_replicas: Mutex<BTreeMap<GroupId, Reader>>,
    /// Whether any peer has contacted this process, which shows that its address in the meta state is reachable.
    pub(crate) was_contacted: AtomicBool,
    /// Whether the cluster has refused this node because its data is missing or outdated.
    pub(crate) has_lost_data: AtomicBool,
    /// Why this restored or rescued node does not serve, if it does not.
    pub(crate) withheld: watch::Sender<Option<String>>,
    pub(crate) failed: watch::Sender<Option<String>>,
    pub(crate) stop: CancellationToken,
}

impl std::fmt::Debug for Shared {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Shared")
            .field("me", &self.me)
            .finish_non_exhaustive()
    }
}

// === impl Cluster ===

impl Cluster {
    pub(crate) fn shared(&self) -> &Arc<Shared> {
        &self.shared
    }
}

// === impl Shared ===

impl Shared {
    /// Returns the current meta state.
    pub(crate) fn meta_state(&self) -> Arc<MetaState> {
        self.meta_state.borrow().clone()
    }

    /// Whether a node is this one, or has a link to it.
    pub(crate) fn reaches(&self, node: NodeId) -> bool {
        node == self.me || self.network.is_up(node)
    }

    /// Returns how full the disk of `node` is, which may be this one.
    pub(crate) fn disk_pressure(&self, node: NodeId) -> DiskPressure {
        if node == self.me {
            return self.disks.own().pressure;
        }
        self.disks.pressure_of_peer(node)
    }

    /// Returns whether `meta` records this node's current start.
    pub(crate) fn is_admitted(&self, meta: &MetaState) -> bool {
        let record = meta.nodes.get(&self.me);
        record.is_some_and(|record| record.start == self.storage.start)
    }

    pub(crate) fn is_withheld(&self) -> bool {
        self.withheld.borrow().is_some()
    }

    /// Returns whether this node has links to a majority of a group's voters.
    pub(crate) fn reaches_majority(&self, group: &Group) -> bool {
        let metrics = group.raft.server_metrics();
        let newest = metrics.borrow_watched().membership_config.clone();
        let voters = newest.membership().get_joint_config();
        let all = voters.iter().flatten().copied();
        is_majority(
            voters,
            &all.filter(|id| self.reaches(NodeId(*id))).collect(),
        )
    }

    pub(crate) fn meta_group(&self) -> Option<&Group> {
        self.meta.get()
    }

    pub(crate) async fn meta_initialized(&self) -> bool {
        match self.meta_group() {
            None => false,
            Some(group) => group.raft.is_initialized().await.unwrap_or(false),
        }
    }

    /// Returns the local state of a hub, or `None` if the meta state has no such hub.
    pub(crate) fn hosted_hub(&self, id: HubId) -> Option<Arc<HostedHub>> {
        if id == self.first_hub.id {
            return Some(self.first_hub.clone());
        }
        self.meta_state().hubs.get(&id)?;
        if let Some(hub) = self.hubs.read().get(&id) {
            return Some(hub.clone());
        }
        let mut hubs = self.hubs.write();
        Some(hubs.entry(id).or_insert_with(|| HostedHub::new(id)).clone())
    }

    /// The replicas of all hubs' partitions on this node.
    pub(crate) fn partitions(&self) -> Vec<PartitionHandle> {
        let hubs = self.hubs.read();
        hubs.values().flat_map(|hub| hub.replicas()).collect()
    }

    /// Every replica on this node, the meta group's included.
    pub(crate) fn groups(&self) -> Vec<Group> {
        let partitions = self.partitions().into_iter();
        let partitions = partitions.map(|partition| partition.inner.group.clone());
        self.meta_group()
            .cloned()
            .into_iter()
            .chain(partitions)
            .collect()
    }

    /// This node's replica of a group.
    pub(crate) fn group(&self, id: GroupId) -> Option<Group> {
        let Some((hub, partition)) = partition_of_group(id) else {
            return self.meta_group().cloned();
        };
        let replica = self.hubs.read().get(&hub)?.replica(partition)?;
        Some(replica.inner.group.clone())
    }

    /// Starts a replica, and lets peers reach it.
    pub(crate) async fn open_group(&self, id: GroupId, machine: Machine) -> std::io::Result<Group> {
        let host = Host {
            config: &self.config,
            storage: &self.storage,
            network: &self.network,
            confirmer: &self.confirmer,
            meta: &self.meta_state,
        };
        let group = Group::open(id, machine, host).await?;
        self.server.insert(
            id,
            group.raft.clone(),
            group.log.clone(),
            group.prior_log_end,
            group.guard.clone(),
        );
        let (server, network) = (self.server.clone(), self.network.clone());
        log_wins(self.me, &group, server, network, self.meta_state.clone());
        Ok(group)
    }

    /// Publishes a fatal error through [`Cluster::failed`], which makes the node exit.
    pub(crate) fn fail(&self, reason: String) {
        tracing::error!(%reason, "fatal error; this node must exit");
        // Keep the first reason: later ones are its consequences.
        self.failed.send_if_modified(|failed| {
            let first = failed.is_none();
            failed.get_or_insert(reason);
            first
        });
    }

    /// Dials all known peers and refuses removed nodes. The address from a node's last start is tried first, then the
    /// configured one, in case all machines changed addresses at once.
    pub(crate) fn update_peers(&self) {
        let meta = self.meta_state();
        let mut peers: BTreeMap<NodeId, Vec<String>> = BTreeMap::new();
        for (node, record) in &meta.nodes {
            peers.insert(*node, vec![record.address.clone()]);
        }
        for peer in &self.config.peers {
            let node = NodeId(peer.id);
            if !meta.retired.contains(&node) {
                let addresses = peers.entry(node).or_default();
                if !addresses.contains(&peer.address) {
                    addresses.push(peer.address.clone());
                }
            }
        }
        peers.remove(&self.me);
        let before = self.network.cluster();
        self.network.identify(identity(&self.config, &meta));
        if let Some(ours) = self.network.cluster().filter(|ours| before != Some(*ours)) {
            // A node without a cluster id links with anyone, so repeat those handshakes. Nodes that have formed a
            // cluster together keep their links.
            let is_recovered = meta.is_recovered();
            self.network
                .disconnect(|theirs| theirs.map_or(is_recovered, |theirs| theirs != ours));
        }
        self.network.set_peers(peers);
        self.network.turn_away(&meta.retired);
    }

    /// Runs a task until the node stops. A panic in the task is fatal to the node.
    pub(crate) fn spawn(self: &Arc<Shared>, task: impl Future<Output = ()> + Send + 'static) {
        let consensus = self.consensus.as_ref().map(ConsensusRuntime::handle);
        self.spawn_on(consensus.unwrap_or(&self.serving), task);
    }

    /// Like [`Shared::spawn`], on a thread that never waits for a disk.
    pub(crate) fn spawn_watchdog(
        self: &Arc<Shared>,
        task: impl Future<Output = ()> + Send + 'static,
    ) {
        let watchdog = self.consensus.as_ref().map(|runtime| &runtime.watchdog);
        self.spawn_on(watchdog.unwrap_or(&self.serving), task);
    }

    /// Like [`Shared::spawn`], on a runtime of the caller's choice.
    pub(crate) fn spawn_on(
        self: &Arc<Shared>,
        runtime: &Handle,
        task: impl Future<Output = ()> + Send + 'static,
    ) {
        self.supervise(runtime, Box::pin(task));
    }

    /// Takes a boxed future, so that it is compiled once for all tasks.
    fn supervise(self: &Arc<Shared>, runtime: &Handle, task: BoxFuture<'static, ()>) {
        let shared = self.clone();
        let task = AssertUnwindSafe(task).catch_unwind();
        runtime.spawn(async move {
            tokio::select! {
                () = shared.stop.cancelled() => {}
                ended = task => if ended.is_err() {
                    shared.fail("an essential task has panicked".to_owned());
                }
            }
        });
    }
}

/// The cluster's identity for handshakes.
pub(crate) fn identity(config: &ClusterSettings, meta: &MetaState) -> ClusterIdentity {
    ClusterIdentity {
        cluster: meta.cluster,
        level: meta.level,
        newest_level: config.newest_level,
    }
}
