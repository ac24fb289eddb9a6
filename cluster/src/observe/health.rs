//! Readiness and health metrics, computed from local state.
//!
//! Raft remembers a leader for as long as no other one is elected, which without a majority is forever. So a group
//! counts as led only while this node has links to its leader and to a majority of its voters.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use roost_admin::TimeSource;
use roost_model::{HubId, NodeId, PartitionId, Timestamp};
use tokio::time::Instant;

use crate::control::bootstrap::announced;
use crate::control::hub_admin::FIRST_ELECTION_TIMEOUT;
use crate::control::membership::{is_up_and_caught_up, leads};
use crate::control::other_cluster::list_foreign;
use crate::ids::partition_group;
use crate::meta::PlacedHub;
use crate::metrics;
use crate::replica::group::Group;
use crate::replica::hosted_hub::HostedHub;
use crate::shared::{Cluster, Shared};

/// How often the health metrics are updated while no link changes.
const COUNT_INTERVAL: Duration = Duration::from_millis(500);
/// How long a leaderless group still counts as ready. An election affects all nodes, and must not make a load balancer
/// drop them all.
const ELECTION_GRACE: Duration = Duration::from_millis(1500);

/// How long to wait for a first call from a peer. Peers call and redial once a second.
const CALL_BACK_TIMEOUT: Duration = Duration::from_secs(5);
/// The interval between warnings that no peer reaches this node.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// Whether a node is ready to serve clients.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Readiness {
    /// The unmet conditions; empty if the node is ready.
    pub waiting_for: Vec<String>,
}

// === impl Readiness ===

impl Readiness {
    /// Whether the node serves.
    pub fn is_ready(&self) -> bool {
        self.waiting_for.is_empty()
    }
}

// === impl Cluster ===

impl Cluster {
    /// Returns whether this node has voted or logged an entry, so that peers may depend on its data. That does not
    /// apply to a node that has lost its earlier data, because the cluster never admits it again.
    pub fn has_taken_part(&self) -> bool {
        let shared = self.shared();
        !shared.storage.log.groups().is_empty() && !shared.has_lost_data.load(Ordering::Relaxed)
    }

    /// Returns the expiry times of the node certificates that this node has seen.
    pub fn certificates(&self) -> BTreeMap<NodeId, Timestamp> {
        let shared = self.shared();
        let meta = shared.meta_state();
        let mut expiries = shared.network.certificates();
        expiries.retain(|node, _| *node == shared.me || meta.nodes.contains_key(node));
        expiries
    }

    /// Returns whether this node has applied every change of the hubs' settings that was made before it started.
    /// False while it is withheld, since clients may know the settings of the other cluster.
    pub fn has_caught_up(&self) -> bool {
        announced(self.shared()) && !self.shared().is_withheld()
    }

    /// Whether this node serves: it is in the cluster and not drained, and every replica that it should hold is
    /// open, has a leader and a majority.
    pub fn readiness(&self) -> Readiness {
        let shared = self.shared();
        let meta = shared.meta_state();
        let mut waiting_for = Vec::new();
        if shared.is_drained(shared.me) {
            let id = shared.me;
            waiting_for.push(format!(
                "`roost node resume --id {id}`, because the node is drained"
            ));
            return Readiness { waiting_for };
        }
        if let Some(reason) = &*shared.failed.borrow() {
            waiting_for.push(reason.clone());
        }
        if let Some(disk) = &*shared.stores.hung.borrow() {
            waiting_for.push(format!("{disk}, which hangs"));
            return Readiness { waiting_for };
        }
        if let Some(reason) = &*shared.withheld.borrow() {
            waiting_for.push(format!("its peers: {reason}"));
            return Readiness { waiting_for };
        }
        let foreign = shared.network.foreign().current();
        if !meta.is_formed() && !foreign.is_empty() {
            waiting_for.push(format!(
                "its peers, which refuse it: {}",
                list_foreign(&foreign)
            ));
        } else if !meta.is_formed() && shared.needs_join() {
            let id = shared.me;
            waiting_for.push(format!("`roost cluster join --id {id}`"));
        } else if !meta.is_formed() {
            waiting_for.push("the cluster to be formed".to_owned());
        } else if !announced(shared) {
            waiting_for.push("the cluster to admit this node".to_owned());
        }
        // Report only the root cause.
        if let Some(reason) = shared.describe_no_inbound() {
            waiting_for.insert(0, reason);
            return Readiness { waiting_for };
        }
        if self.clocks().source == TimeSource::None {
            waiting_for.push("the clocks of a majority of the nodes".to_owned());
        }
        waiting_for.extend(shared.describe_lost_majority());
        if !shared
            .meta_group()
            .is_some_and(|group| shared.has_recent_leader(group))
        {
            waiting_for.push("a leader of the meta group".to_owned());
        }
        // A hub with few replicas can lose its majority while other hubs keep theirs. Stay ready for those hubs.
        let is_available = |group: Group| {
            shared.has_recent_leader(&group)
                || (meta.hubs.len() > 1 && !shared.reaches_majority(&group))
        };
        for (hub, partition, replicas) in meta.placements() {
            let id = partition_group(hub, partition);
            if replicas.contains(&shared.me)
                && !shared.group(id).is_some_and(is_available)
                && !shared.is_being_created(hub, partition)
            {
                waiting_for.push(format!("a leader of {}", meta.group_name(id)));
            }
        }
        if !waiting_for.is_empty() {
            let other = shared.describe_other_clusters();
            waiting_for.extend(other.map(|other| format!("its peers: {other}")));
        }
        Readiness { waiting_for }
    }
}

// === impl Shared ===

impl Shared {
    /// Returns the group's leader if this node reaches both it and a majority of the voters.
    pub(crate) fn live_leader(&self, group: &Group) -> Option<NodeId> {
        let leader = group.known_leader()?;
        let reached = leader == self.me || self.network.is_up(leader);
        (reached && self.reaches_majority(group)).then_some(leader)
    }

    fn reachable_nodes(&self, nodes: impl Iterator<Item = u64>) -> BTreeSet<u64> {
        let reached = |id: &u64| *id == self.me.get() || self.network.is_up(NodeId(*id));
        nodes.filter(reached).collect()
    }

    /// Returns whether this node is not an initial peer, so that an operator must add it.
    fn needs_join(&self) -> bool {
        let mut peers = self.config.peers.iter();
        !peers.any(|peer| peer.id == self.me.get())
    }

    /// Counts the `wanted` nodes that are not caught-up voters of a group that this node leads.
    fn count_lagging(&self, group: &Group, wanted: &[NodeId]) -> usize {
        let voters = group.voters();
        let is_caught_up =
            |node: &NodeId| voters.contains(node) && is_up_and_caught_up(self, group, *node);
        wanted.iter().filter(|node| !is_caught_up(node)).count()
    }

    /// Whether a group has a leader, or had one until a moment ago and is electing the next one.
    fn has_recent_leader(&self, group: &Group) -> bool {
        let mut leader_last_seen = self.leader_last_seen.lock();
        let is_current = |leader| leader == self.me || self.server.has_heard_leader(group.id);
        if self.live_leader(group).is_some_and(is_current) {
            leader_last_seen.insert(group.id, Instant::now());
            return true;
        }
        let since = leader_last_seen.get(&group.id).map(Instant::elapsed);
        self.reaches_majority(group) && since.is_some_and(|since| since < ELECTION_GRACE)
    }

    /// Whether a hub was created a moment ago. Its first elections must not take all nodes out of service for the
    /// other hubs.
    fn is_being_created(&self, hub: HubId, partition: PartitionId) -> bool {
        let replica = self.hosted_hub(hub).and_then(|hub| hub.replica(partition));
        self.last_hub_at_start.get().is_some_and(|last| hub > *last)
            && replica.is_none_or(|replica| replica.inner.opened.elapsed() < FIRST_ELECTION_TIMEOUT)
    }

    /// Returns a message if this node reaches its peers but none reaches it, as after a change of its IP address.
    fn describe_no_inbound(&self) -> Option<String> {
        if self.was_contacted.load(Ordering::Relaxed) {
            return None;
        }
        let meta = self.meta_state();
        let mut links = meta
            .nodes
            .keys()
            .filter_map(|node| self.network.up_since(*node));
        links
            .any(|since| since.elapsed() > CALL_BACK_TIMEOUT)
            .then_some(())?;
        let address = self.config.advertised();
        Some(format!(
            "a connection from another node: peers connect to this node at {address}; if the machine has another \
             address now, correct cluster.advertise and cluster.listen, otherwise check its firewall"
        ))
    }

    /// Returns a message if no majority of the meta group's voters is reachable.
    fn describe_lost_majority(&self) -> Option<String> {
        let group = self.meta_group()?;
        let voters: BTreeSet<u64> = group.voters().into_iter().map(NodeId::get).collect();
        let reached = self.reachable_nodes(voters.iter().copied());
        let lost = !voters.is_empty() && reached.len() * 2 <= voters.len();
        lost.then(|| {
            let reached = reached.len();
            let voters = voters.len();
            format!("a quorum of the nodes: {reached} of {voters} can be reached")
        })
    }
}

/// Periodically updates the metrics for alerts: partitions led with a quorum, lagging replicas and unreachable nodes.
pub(crate) async fn run(shared: Arc<Shared>) {
    let mut tick = tokio::time::interval(COUNT_INTERVAL);
    let mut meta = shared.meta_state();
    let mut links = shared.network.links();
    let mut warned: Option<Instant> = None;
    loop {
        tokio::select! {
            biased;
            Ok(()) = links.changed() => {}
            _ = tick.tick() => {}
        }
        if warned.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL)
            && let Some(reason) = shared.describe_no_inbound()
        {
            tracing::warn!("waiting for {reason}");
            warned = Some(Instant::now());
        }
        let before = std::mem::replace(&mut meta, shared.meta_state());
        for (id, record) in &before.hubs {
            let name = &record.settings.configuration.name;
            if meta.hub_name(*id) != Some(name) {
                metrics::forget_hub(name, record.placement.len() as u16);
            }
        }
        // A node that has withdrawn has closed its links itself, and knows nothing about its peers.
        let is_down = |node: &&NodeId| !shared.reaches(**node) && !shared.network.is_suspended();
        metrics::nodes_down(meta.nodes.keys().filter(is_down).count());
        metrics::background_share(shared.budget.share());
        metrics::lateness(shared.network.lateness().recent(), shared.lateness.recent());
        for (id, record) in &meta.hubs {
            if let Some(hub) = shared.hosted_hub(*id) {
                measure_hub(&shared, &hub, record);
                let name = &record.settings.configuration.name;
                let own = meta
                    .addresses_of(*id)
                    .map(|(ip, _)| shared.addresses.state(ip));
                metrics::addresses(name, own.collect());
                metrics::moving(name, meta.move_of(*id).is_some());
            }
        }
    }
}

fn measure_hub(shared: &Shared, hosted: &HostedHub, record: &PlacedHub) {
    let mut led = hosted.replicas();
    led.retain(|partition| {
        let group = &partition.inner.group;
        leads(group) && shared.reaches_majority(group) && shared.stores.hung.borrow().is_none()
    });
    let lagging = led.iter().map(|partition| {
        let wanted = record.placement.get(usize::from(partition.id().0));
        shared.count_lagging(&partition.inner.group, wanted.map_or(&[], Vec::as_slice))
    });
    let hub = &record.settings.configuration;
    metrics::partitions(&hub.name, record.placement.len(), led.len(), lagging.sum());
    let differing = led
        .iter()
        .filter(|partition| !partition.inner.scrub.lock().difference.is_empty());
    metrics::partitions_differing(&hub.name, differing.count());
    let identities = led.iter().map(|partition| {
        let statistics = partition.reader().statistics();
        statistics.total + statistics.modules
    });
    metrics::identities(&hub.name, identities.sum(), hub.limits.max_identities);
}
