//! A simulated world: nodes, the network between them, and the time that they share.

mod roster;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use roost_actors::sink::Connector;
use roost_model::{HubName, Level, NodeId};

use self::roster::IssuedCommand;
use super::clock::{NodeClock, WorldTime};
use super::disk::Loss;
use super::endpoint::SimEndpoint;
use super::history::History;
use super::lan::SimLan;
use super::network::SimNetwork;
use super::node::SimNode;
use super::plan::{self, Conditions};
use super::random::Random;
use super::streams::Streams;
use super::timekeeping::{Timekeeping, WorldView};
use super::upgrade::Upgrade;

/// Interval between checks for exited processes, in milliseconds.
const SUPERVISE_EVERY: u64 = 20;
/// Delay before an exited process is restarted, in milliseconds.
const RESTART_AFTER: u64 = 500;
/// How long writes hang before a mid-write crash, in milliseconds.
const MID_WRITE_DELAY: u64 = 30;
/// Interval between scans for added and expired events, in milliseconds.
const READ_EVERY: u64 = 500;

/// What a world can share with another one, and what tells the two apart.
#[derive(Debug)]
pub(super) struct Surroundings {
    /// Also holds the time.
    pub(super) history: History,
    pub(super) endpoint: SimEndpoint,
    /// Connects the nodes to everything outside their cluster, including `endpoint`.
    pub(super) connector: Arc<dyn Connector>,
    pub(super) first_hub: HubName,
}

/// The complete state of a simulated cluster.
#[derive(Debug)]
pub(super) struct World {
    seed: u64,
    pub(super) time: WorldTime,
    pub(super) network: SimNetwork,
    pub(super) lan: SimLan,
    pub(super) endpoint: SimEndpoint,
    connector: Arc<dyn Connector>,
    first_hub: HubName,
    /// Whether operators still move the hub and its address.
    is_moving: Arc<AtomicBool>,
    pub(super) nodes: BTreeMap<NodeId, SimNode>,
    pub(super) history: History,
    /// The cluster's initial nodes.
    founders: Vec<u64>,
    /// Processes that ended by themselves, and when they start again.
    ended: BTreeMap<NodeId, u64>,
    /// The pending mid-write crashes, each with its time, node and kind of data loss.
    scheduled_crashes: Vec<(u64, NodeId, Loss)>,
    /// Nodes that have joined, or will join, after the cluster was formed.
    newcomers: BTreeSet<NodeId>,
    /// Nodes that have been or will be removed permanently.
    leaving: BTreeSet<NodeId>,
    /// Whether removed nodes go on being restarted. Otherwise they are deleted once they have exited.
    pub(super) keeps_removed_nodes: bool,
    /// The operator commands already started in each process.
    issued_commands: BTreeSet<IssuedCommand>,
    pub(super) conditions: Conditions,
    pub(super) upgrade: Upgrade,
    pub(super) timekeeping: Timekeeping,
    pub(super) streams: Streams,
    folder: PathBuf,
}

// === impl World ===

impl World {
    /// Creates a world of stopped nodes, with their disks in `folder`. The `founders` form the initial cluster.
    ///
    /// # Errors
    /// When the folder cannot be made.
    pub(super) fn new(
        founders: Vec<u64>,
        conditions: Conditions,
        seed: u64,
        folder: &Path,
        echo: bool,
    ) -> anyhow::Result<World> {
        let endpoint = SimEndpoint::default();
        let surroundings = Surroundings {
            history: History::new(WorldTime::default(), echo),
            connector: Arc::new(endpoint.clone()),
            endpoint,
            first_hub: HubName::parse(plan::HUB)?,
        };
        World::within(surroundings, founders, conditions, seed, folder)
    }

    /// Like [`World::new`], for a world that may have a neighbour.
    ///
    /// # Errors
    /// When the folder cannot be made.
    pub(super) fn within(
        surroundings: Surroundings,
        founders: Vec<u64>,
        conditions: Conditions,
        seed: u64,
        folder: &Path,
    ) -> anyhow::Result<World> {
        fs::create_dir_all(folder)?;
        let network = SimNetwork::new(Random::new(seed, "network"));
        let mut world = World {
            seed,
            time: surroundings.history.time().clone(),
            network,
            lan: SimLan::new(conditions.drops_probes),
            endpoint: surroundings.endpoint,
            connector: surroundings.connector,
            first_hub: surroundings.first_hub,
            is_moving: Arc::new(AtomicBool::new(true)),
            nodes: BTreeMap::new(),
            history: surroundings.history,
            founders: founders.clone(),
            ended: BTreeMap::new(),
            scheduled_crashes: Vec::new(),
            newcomers: BTreeSet::new(),
            leaving: BTreeSet::new(),
            keeps_removed_nodes: false,
            issued_commands: BTreeSet::new(),
            upgrade: Upgrade::new(Random::new(seed, "upgrade"), conditions.initial_level),
            conditions,
            timekeeping: Timekeeping::default(),
            streams: Streams::default(),
            folder: folder.to_owned(),
        };
        founders.into_iter().try_for_each(|id| world.add(id))?;
        Ok(world)
    }

    fn add(&mut self, id: u64) -> anyhow::Result<()> {
        let random = Random::new(self.seed, &format!("disk {id}"));
        let folder = self.folder.join(format!("node-{id}"));
        let mut plan = plan::draw(self.seed, id, &self.founders)?;
        plan.definition.settings.configuration.retention.age = self.conditions.retention;
        plan.definition.settings.configuration.name = self.first_hub.clone();
        plan.hub = self.first_hub.clone();
        plan.connector = Some(Arc::clone(&self.connector));
        plan.config.newest_level = self.upgrade.level_for_new_node();
        if self.conditions.zones {
            plan.zone = Some(format!("zone-{}", id.div_ceil(2)).parse()?);
        }
        let clock = Random::new(self.seed, &format!("clock {id}"));
        let clock = NodeClock::new(self.time.clone(), clock);
        let node = SimNode::new(plan, folder, clock, self.network.clone(), random);
        self.nodes.insert(NodeId(id), node);
        Ok(())
    }

    /// The history of the cluster and its first hub.
    pub(super) fn history(&self) -> &History {
        &self.history
    }

    /// Starts every node that does not run.
    ///
    /// # Errors
    /// A node fails to open its databases.
    pub(super) fn start_all(&mut self) -> anyhow::Result<()> {
        let nodes: Vec<NodeId> = self.nodes.keys().copied().collect();
        nodes.into_iter().try_for_each(|node| self.start(node))
    }

    /// Starts a node unless it is running. If its disk is full, the start is retried later. A node that fails to
    /// open damaged data is replaced.
    ///
    /// # Errors
    /// The node fails to open undamaged databases.
    pub(super) fn start(&mut self, id: NodeId) -> anyhow::Result<()> {
        self.ended.remove(&id);
        let is_staying = self.is_staying(id);
        let Some(node) = self.nodes.get_mut(&id).filter(|node| !node.is_running()) else {
            return Ok(());
        };
        if node.disk().is_full() {
            self.ended.insert(id, self.time.now() + RESTART_AFTER);
            return Ok(());
        }
        if node.disk().is_damaged() && !is_staying {
            return Ok(());
        }
        let level = self.upgrade.level_after_restart(node.level());
        node.install(level);
        self.history.note(format_args!("n{id} starts"));
        match node.start() {
            Err(_) if node.disk().is_damaged() => {
                self.history.note(format_args!("n{id} refuses its data"));
                self.leave(id);
                self.join()
            }
            started => started,
        }
    }

    /// Advances by one millisecond.
    ///
    /// # Errors
    /// An I/O error occurs on the host.
    pub(super) fn step(&mut self) -> anyhow::Result<()> {
        let now = self.time.step();
        self.run_millisecond(now)
    }

    /// Runs the millisecond that ends at `now`. The caller has advanced the time.
    ///
    /// # Errors
    /// As [`World::step`].
    pub(super) fn run_millisecond(&mut self, now: u64) -> anyhow::Result<()> {
        self.network.deliver(now);
        for node in self.nodes.values_mut() {
            node.step(now)?;
        }
        self.lan.step(&self.nodes);
        self.timekeeping.observe(&WorldView {
            now,
            nodes: &self.nodes,
            network: &self.network,
            history: &self.history,
        });
        let scheduled_crashes = self.scheduled_crashes.extract_if(.., |(at, ..)| *at <= now);
        for (_, node, loss) in scheduled_crashes.collect::<Vec<_>>() {
            self.crash_now(node, loss)?;
        }
        if now.is_multiple_of(SUPERVISE_EVERY) {
            self.supervise(now)?;
            self.timekeeping.check_nodes(&WorldView {
                now,
                nodes: &self.nodes,
                network: &self.network,
                history: &self.history,
            });
        }
        if now.is_multiple_of(READ_EVERY) {
            self.streams.follow_replicas(&self.nodes, now)?;
        }
        Ok(())
    }

    /// Removes all faults and starts stopped nodes. All nodes then run the new release.
    ///
    /// # Errors
    /// As [`World::start_all`].
    pub(super) fn heal(&mut self) -> anyhow::Result<()> {
        self.history.note("healed");
        self.network.heal();
        self.upgrade.end();
        self.is_moving.store(false, Ordering::Relaxed);
        self.scheduled_crashes.clear();
        for node in self.nodes.values_mut() {
            node.set_pause(None);
            node.disk().heal();
            node.clock().set_ahead(0);
            if node.level() < Level::NEWEST {
                node.crash(Loss::Nothing)?;
            }
        }
        self.start_all()
    }

    /// Restarts exited processes, as a service manager would.
    fn supervise(&mut self, now: u64) -> anyhow::Result<()> {
        for node in self.nodes.values_mut() {
            if !self.leaving.contains(&node.id()) {
                node.record_serving(&self.history);
            }
            if let Some(services) = node.services() {
                let meta = services.system.cluster().meta();
                self.upgrade.record_level(meta.borrow().level);
            }
            if let Some(reason) = node.exit_reason() {
                self.history
                    .note(format_args!("n{} ends: {reason}", node.id()));
                node.crash(Loss::Nothing)?;
                self.ended.insert(node.id(), now + RESTART_AFTER);
            }
        }
        if !self.keeps_removed_nodes {
            self.drop_removed_nodes();
        }
        self.issue_commands();
        let due = self.ended.iter().filter(|(_, at)| **at <= now);
        let due: Vec<NodeId> = due.map(|(node, _)| *node).collect();
        due.into_iter().try_for_each(|node| self.start(node))
    }

    /// Runs until the condition holds. Returns `false` if `limit` elapses first.
    ///
    /// # Errors
    /// As [`World::step`].
    pub(super) fn run_until(
        &mut self,
        limit: Duration,
        mut condition: impl FnMut(&mut World) -> bool,
    ) -> anyhow::Result<bool> {
        let end = self.time.now() + limit.as_millis() as u64;
        while !condition(self) {
            if self.time.now() >= end {
                return Ok(false);
            }
            self.step()?;
        }
        Ok(true)
    }

    /// Whether every node is ready.
    pub(super) fn is_ready(&self) -> bool {
        self.nodes.values().all(SimNode::is_ready)
    }

    /// Whether no move is in progress, and only the assigned node answers for the floating IP, if there is one.
    pub(super) fn is_move_complete(&self) -> bool {
        let nodes = self
            .nodes
            .values()
            .filter(|node| self.is_staying(node.id()));
        nodes.filter_map(SimNode::services).all(|services| {
            let meta = services.system.cluster().meta();
            let meta = meta.borrow();
            let holders = meta.addresses.values().map(|record| record.holder);
            meta.moving.is_none() && holders.eq(self.lan.owners())
        })
    }

    /// Returns whether every node that is not being removed reports the newest level (format version).
    pub(super) fn is_at_newest_level(&self) -> bool {
        let mut nodes = self
            .nodes
            .values()
            .filter(|node| self.is_staying(node.id()));
        nodes.all(|node| {
            let services = node.services();
            services.is_some_and(|services| {
                let meta = services.system.cluster().meta();
                let level = meta.borrow().level;
                level == Level::NEWEST
            })
        })
    }

    /// Ends a node's process: at once, or in the middle of a write.
    ///
    /// # Errors
    /// The node's files cannot be copied.
    pub(super) fn crash(&mut self, node: NodeId, loss: Loss) -> anyhow::Result<()> {
        match self.nodes.get_mut(&node) {
            Some(target) if loss.interrupts_write() && target.is_running() => {
                target.disk().hang();
                self.scheduled_crashes
                    .push((self.time.now() + MID_WRITE_DELAY, node, loss));
                Ok(())
            }
            _ => self.crash_now(node, loss),
        }
    }

    fn crash_now(&mut self, node: NodeId, loss: Loss) -> anyhow::Result<()> {
        // Cancel any automatic restart, because the caller restarts this node.
        self.ended.remove(&node);
        match self.nodes.get_mut(&node) {
            Some(node) => node.crash(loss),
            None => Ok(()),
        }
    }
}

impl Drop for World {
    fn drop(&mut self) {
        // Drop the nodes first, because they have files open.
        self.nodes.clear();
        if let Err(error) = fs::remove_dir_all(&self.folder) {
            tracing::warn!(%error, "cannot remove the simulated world's folder");
        }
    }
}
