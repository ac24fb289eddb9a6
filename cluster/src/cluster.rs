//! A node's part in the cluster: its links, its replicas and its view of the meta state.
//!
//! ```text
//!  start ─► open storage ─► links up ─► bootstrap or rejoin the meta group
//!                                          │ meta state
//!                        hosting ◄─────────┤ opens and closes partition replicas
//!                        membership ◄──────┤ leaders reconcile voters and leadership with the placement
//!                        failover ◄── links│ campaigns when a leader's link breaks
//!                        scrub ◄───────────┤ leaders compare the rows of their replicas
//!                        moves ◄───────────┤ the meta leader ends each phase of a move
//!                        healing ◄─────────┤ the meta leader replaces replicas of nodes that stay down
//!                        addresses ◄───────┘ holders renew their leases; the meta leader replaces lost ones
//! ```
//!
//! With a [`crate::ConsensusRuntime`], these tasks run on its threads, except those that call the layer above or
//! read many rows.

mod options;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::{Mutex, RwLock};
use roost_model::memory::Buffer;
use roost_model::x509::is_within_authority;
use roost_model::{Incarnation, NodeId};
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

pub use self::options::LaunchOptions;
use crate::blocking;
use crate::budget::BackgroundBudget;
use crate::clock::Clock;
use crate::config::ClusterSettings;
use crate::control::{
    addresses, bootstrap, clock_sync, disk_probe, disk_space, divergence, drain, failover, healing,
    hosting, maintenance, membership, missing_files, moves, other_cluster, watchdog,
};
use crate::disk::Disks;
use crate::event_files;
use crate::ids::{FIRST_HUB, META_GROUP};
use crate::inbound::Inbound;
use crate::lateness::{Lateness, SAMPLE_INTERVAL};
use crate::meta::{HubDefinition, MetaMachine, MetaState};
use crate::net::rpc::{Network, NetworkOptions};
use crate::net::transport::Transport;
use crate::observe::{disks, health, redundancy, scrub};
use crate::replica::confirm::Confirmer;
use crate::replica::hosted_hub::HostedHub;
use crate::replica::raft::machine::Machine;
use crate::replica::raft::server::RaftServer;
use crate::replica::storage::Storage;
use crate::replica::storage::origin::Origin;
use crate::shared::{Cluster, Shared, identity};
use crate::storage_error::StorageError;
use crate::store::Stores;
use crate::time::{Clocks, ClusterClock};

/// Why a node failed to start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The configuration is inconsistent.
    #[error("{0}")]
    Config(String),
    /// The data directory cannot be used.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The cluster port or certificates cannot be used.
    #[error("{0}")]
    Transport(String),
    /// The meta group's replica did not open.
    #[error("cannot open the meta group: {0}")]
    Meta(std::io::Error),
}

// === impl Cluster ===

impl Cluster {
    /// Starts the node's replicas. Returns at once; [`Cluster::readiness`] reports when the node is ready.
    ///
    /// `first_hub` is the hub to create if the cluster is new. The services of hubs are called on the caller's runtime.
    pub async fn launch(
        storage: Storage,
        config: ClusterSettings,
        transport: Arc<dyn Transport>,
        clock: Arc<dyn Clock>,
        first_hub: HubDefinition,
        options: LaunchOptions,
    ) -> Result<Cluster, StartError> {
        validate_config(&config)?;
        let consensus = options.runtime.clone();
        let started = Shared::start(storage, config, transport, clock, first_hub, options);
        let Some(consensus) = consensus else {
            return started.await;
        };
        // Link and replica tasks inherit the runtime that starts them.
        let started = consensus.handle().spawn(started).await;
        started.map_err(|error| StartError::Meta(error.into()))?
    }

    /// Returns this node's id.
    pub fn me(&self) -> NodeId {
        self.shared.me
    }

    /// Returns the number of times this node's data directory has been opened.
    pub fn incarnation(&self) -> Incarnation {
        self.shared.storage.start.incarnation
    }

    /// Returns the setting `node.standby_check_timeout`.
    pub fn standby_check_timeout(&self) -> Option<Duration> {
        self.shared.standby_check_timeout
    }

    /// Returns the cluster clock, which follows the majority of the nodes' clocks.
    pub fn clock(&self) -> &Arc<dyn Clock> {
        &self.shared.time
    }

    /// The source of the cluster's time, and the offsets of nodes' clocks as this node has measured them.
    pub fn clocks(&self) -> Clocks {
        self.shared.clock.view()
    }

    /// Returns whether events may expire by age. False for a while after a large change in cluster time.
    pub fn may_drop_by_age(&self) -> bool {
        self.shared.clock.is_settled()
    }

    /// Subscribes to the meta state.
    pub fn meta(&self) -> watch::Receiver<Arc<MetaState>> {
        self.shared.meta_state.clone()
    }

    /// Returns the current meta state.
    ///
    /// Unlike a borrow of [`Cluster::meta`], the result holds no lock. A thread that borrows the state twice deadlocks
    /// the node if a change is applied in between.
    pub fn meta_state(&self) -> Arc<MetaState> {
        self.shared.meta_state()
    }

    /// Returns the timer delay of the runtime that launched this node. Liveness timeouts must exclude this delay.
    pub fn lateness(&self) -> &Lateness {
        &self.shared.lateness
    }

    /// Returns how long a batch may wait for writers that were just acknowledged: zero unless this node is short of CPU
    /// time.
    pub fn batching_delay(&self) -> Duration {
        self.shared.network.lateness().batching_delay()
    }

    /// Returns the budget that all background work on this node shares.
    pub fn budget(&self) -> &BackgroundBudget {
        &self.shared.budget
    }

    /// Returns the links to the other nodes.
    pub fn network(&self) -> &Network {
        &self.shared.network
    }

    /// Returns whether the key of this DER-encoded certificate could sign certificates for nodes.
    pub fn trusts_authority(&self, certificate: &[u8]) -> bool {
        let authorities = self.shared.network.authorities();
        authorities
            .iter()
            .any(|authority| is_within_authority(certificate, authority))
    }

    /// Subscribes to the fatal error, if any, for which this node must exit.
    pub fn failed(&self) -> watch::Receiver<Option<String>> {
        self.shared.failed.subscribe()
    }

    /// Transfers each leadership to another voter if possible, stops the replicas, and flushes the state to disk.
    pub async fn shutdown(&self) {
        // Each of the steps below would wait for the disk. The next start replays the log.
        if self.shared.stores.hung.borrow().is_some() {
            return self.shared.stop.cancel();
        }
        self.hand_over_addresses().await;
        membership::hand_over(&self.shared).await;
        self.shared.stop.cancel();
        for group in self.shared.groups() {
            group.shutdown().await;
        }
        let Storage { log, state, .. } = self.shared.storage.clone();
        let flushed =
            blocking::run(move || state.flush().and_then(|()| log.flush_and_close())).await;
        if let Ok(Err(error)) = flushed {
            tracing::warn!(%error, "the last flush failed; the log will be replayed");
        }
        self.shared.storage.log.close();
        self.shared.network.shutdown().await;
    }
}

fn validate_config(config: &ClusterSettings) -> Result<(), StartError> {
    if config.node_id == 0 {
        return Err(StartError::Config(
            "cluster.node_id must be 1 or more".into(),
        ));
    }
    let mut ids: Vec<u64> = config.peers.iter().map(|peer| peer.id).collect();
    ids.sort_unstable();
    if ids.windows(2).any(|pair| pair[0] == pair[1]) {
        return Err(StartError::Config(
            "cluster.peers lists a node id twice".into(),
        ));
    }
    Ok(())
}

// === impl Shared ===

impl Shared {
    /// Opens the meta group and starts the background tasks.
    ///
    /// An `async fn` is compiled in each crate that awaits it. Boxing the future keeps openraft's code in this crate.
    fn start(
        storage: Storage,
        config: ClusterSettings,
        transport: Arc<dyn Transport>,
        clock: Arc<dyn Clock>,
        first_hub: HubDefinition,
        options: LaunchOptions,
    ) -> BoxFuture<'static, Result<Cluster, StartError>> {
        let serving = Handle::current();
        Box::pin(async move {
            let origin = Origin::read(&storage.state)?;
            let reserve = options.disk_reserve_bytes;
            let shared = Shared::open(
                storage,
                config,
                transport,
                clock,
                options,
                serving,
                origin.as_ref(),
            )
            .await?;
            shared.spawn(other_cluster::run(shared.clone(), origin));
            shared.spawn_tasks(first_hub);
            // A simulation must not depend on the real disk.
            if !blocking::is_simulated() {
                shared.spawn_disk_tasks(reserve);
            }
            Ok(Cluster { shared })
        })
    }

    async fn open(
        storage: Storage,
        config: ClusterSettings,
        transport: Arc<dyn Transport>,
        clock: Arc<dyn Clock>,
        options: LaunchOptions,
        serving: Handle,
        origin: Option<&Origin>,
    ) -> Result<Arc<Shared>, StartError> {
        let me = config.me();
        let (published, meta_state) = watch::channel(Arc::new(MetaState::default()));
        let state = storage.state.clone();
        let machine = MetaMachine::open(state, META_GROUP, published, config.newest_level)
            .map_err(StartError::Meta)?;
        let clock = Arc::new(ClusterClock::new(clock));
        let stored = meta_state.borrow().clone();
        let network_options = NetworkOptions {
            cluster: config.name.clone(),
            identity: identity(&config, &stored),
            incarnation: storage.start.incarnation,
            ..NetworkOptions::default()
        };
        let shared = Arc::new_cyclic(|shared| {
            let other_runtime = options.runtime.as_ref().map(|_| &serving);
            let inbound = Arc::new(Inbound::new(shared.clone(), other_runtime));
            let network = Network::start(me, transport, inbound, network_options);
            let first_hub = HostedHub::new(FIRST_HUB);
            let budget = options
                .background_yield_latency
                .map_or_else(BackgroundBudget::default, BackgroundBudget::new);
            let disks = Arc::<Disks>::default();
            Shared {
                me,
                time: clock.clone(),
                clock,
                confirmer: Arc::new(Confirmer::new(network.clone(), me)),
                network,
                server: RaftServer::new(budget.clone(), disks.clone()),
                disks,
                budget,
                meta: OnceLock::new(),
                meta_state,
                hubs: RwLock::new([(FIRST_HUB, first_hub.clone())].into()),
                first_hub,
                last_hub_at_start: OnceLock::new(),
                leaving: Mutex::default(),
                drains: Default::default(),
                leader_last_seen: Mutex::default(),
                server_certificates: Mutex::default(),
                restart_check: Arc::default(),
                event_files: tokio::sync::Mutex::default(),
                damaged_replicas: parking_lot::Mutex::default(),
                addresses: Default::default(),
                hosting: Default::default(),
                was_contacted: Default::default(),
                has_lost_data: Default::default(),
                withheld: watch::channel(None).0,
                failed: watch::channel(None).0,
                stop: CancellationToken::new(),
                started: Instant::now(),
                zone: options.zone,
                stores: Stores::new(options.disk_timeouts),
                placement_reserve_bytes: options.placement_reserve_bytes,
                standby_check_timeout: options.standby_check_timeout,
                consensus: options.runtime,
                lateness: Lateness::default(),
                serving,
                config,
                storage,
            }
        });
        shared.track_memory();
        shared.adopt_origin(origin);
        shared.update_peers();
        shared.open_meta(machine).await.map_err(StartError::Meta)?;
        Ok(shared)
    }

    fn track_memory(self: &Arc<Shared>) {
        Buffer::LogMemtables.track(self, |node| node.storage.log.memtable_bytes());
        Buffer::LogBlockCache.track(self, |node| node.storage.log.block_cache_bytes());
        Buffer::LogTableReaders.track(self, |node| node.storage.log.table_reader_bytes());
        Buffer::LogEntries.track(self, |node| node.storage.log.cached_entry_bytes());
        Buffer::StateMemtables.track(self, |node| node.storage.state.memtable_bytes());
        Buffer::StateBlockCache.track(self, |node| node.storage.state.block_cache_bytes());
        Buffer::StateTableReaders.track(self, |node| node.storage.state.table_reader_bytes());
    }

    async fn open_meta(self: &Arc<Shared>, machine: MetaMachine) -> std::io::Result<()> {
        let group = self.open_group(META_GROUP, Machine::Meta(machine)).await?;
        divergence::watch(self, &group);
        // Cannot fail: nothing else sets it.
        let _ = self.meta.set(group);
        Ok(())
    }

    fn spawn_disk_tasks(self: &Arc<Shared>, reserve: Option<u64>) {
        self.spawn(disk_space::run(self.clone(), reserve));
        self.spawn(disk_space::give_up_leaderships(self.clone()));
        self.spawn(event_files::enable_zstd(self.clone()));
        self.spawn(event_files::run(self.clone()));
        self.spawn(event_files::compact(self.clone()));
        self.spawn(crate::control::backlog::run(self.clone()));
        self.spawn_on(&self.serving, disks::run(self.clone()));
        missing_files::watch(self);
    }

    fn spawn_tasks(self: &Arc<Shared>, first_hub: HubDefinition) {
        self.spawn(clock_sync::run(self.clone()));
        self.spawn(bootstrap::run(self.clone(), first_hub));
        self.spawn(
            self.server
                .clone()
                .pace_replicas(self.config.raft.heartbeat, self.network.clone()),
        );
        self.spawn(crate::hub::reading::announce::announce_readers(
            self.clone(),
        ));
        self.spawn(hosting::run(self.clone()));
        self.spawn(membership::run(self.clone()));
        self.spawn(membership::watch_removal(self.clone()));
        self.spawn(maintenance::run(self.clone()));
        let cluster = Cluster {
            shared: self.clone(),
        };
        self.spawn_on(&self.serving, crate::slot::backlog::run(cluster));
        self.spawn_on(&self.serving, crate::site::gauges::run(self.clone()));
        self.spawn(maintenance::watch_storage(self.clone()));
        self.spawn(health::run(self.clone()));
        disk_probe::monitor_databases(self);
        self.spawn_watchdog(watchdog::run(self.clone()));
        self.spawn(failover::watch_links(self.clone()));
        self.spawn(addresses::replace_lost_holders(self.clone()));
        self.spawn(healing::report_zone(self.clone()));
        self.spawn(healing::run(self.clone()));
        self.spawn(redundancy::run(self.clone()));
        self.spawn(self.budget.clone().regulate());
        self.spawn_on(&self.serving, scrub::run(self.clone()));
        self.spawn_on(&self.serving, moves::run(self.clone()));
        self.spawn_on(&self.serving, self.lateness.clone().measure());
        self.spawn(drain::run(self.clone()));
        if let Some(consensus) = &self.consensus {
            self.spawn_on(&self.serving, wake_idle_thread(consensus.handle().clone()));
        }
    }
}

/// While one thread of a tokio runtime is held up by a long task, the others may all sleep, and then none polls sockets
/// and timers. Spawning a task from outside the runtime wakes one of them.
async fn wake_idle_thread(runtime: Handle) {
    loop {
        sleep(SAMPLE_INTERVAL).await;
        runtime.spawn(async {});
    }
}
