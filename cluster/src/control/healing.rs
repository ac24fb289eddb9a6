//! Self-healing: the meta leader reassigns the replicas of a node that stays down.
//!
//! ```text
//!            down for the delay, and lost by a majority of the meta voters
//!  in use ─────────────────────────────────────────────────────────────────► evacuated
//!     ▲                                                                          │ each replica goes to a spare
//!     └───────────────────────── back for the same delay ────────────────────────┘ node with room, if there is one
//! ```
//!
//! Only the placement changes; [`hosting`](crate::control::hosting) and [`membership`](crate::control::membership)
//! follow it. The node stays a member of the cluster. The delay before readmission keeps replicas off a flapping node.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use roost_admin::Healing;
use roost_model::{HubId, NodeId, PartitionId};
use tokio::time::{Instant, sleep};

use crate::control::bootstrap::announced;
use crate::control::failover::is_lost_by_majority;
use crate::control::hub_admin::HubAdminError;
use crate::control::membership::leads;
use crate::control::usage::NodeUsage;
use crate::ids::list_nodes;
use crate::meta::{MetaCommand, MetaOutcome, MetaState, TopologyCommand, check_healing_delay};
use crate::metrics;
use crate::replica::group::Group;
use crate::shared::{Cluster, Shared};
use crate::store::Check;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How often replicas that no node could take are tried again.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// Free space that a node needs, as a multiple of the size of its new replicas.
const HEADROOM: f64 = 1.1;
/// Space that must remain free after the copy, capped at `RESERVE_SHARE` of the disk.
const RESERVE_BYTES: f64 = (1u64 << 30) as f64;
const RESERVE_SHARE: f64 = 0.15;

/// How long each node has been unreachable. Tracked on every node, so that it survives a change of meta leader.
#[derive(Debug, Default)]
struct Downtimes(BTreeMap<NodeId, Duration>);

// === impl Cluster ===

impl Cluster {
    /// The setting for self-healing.
    pub fn healing(&self) -> Healing {
        self.shared().meta_state().topology.healing()
    }

    /// Updates the given self-healing fields and returns the resulting setting.
    ///
    /// # Errors
    /// [`HubAdminError`], for example if [`check_healing_delay`] rejects the delay.
    pub async fn set_healing(
        &self,
        enabled: Option<bool>,
        after: Option<Duration>,
    ) -> Result<Healing, HubAdminError> {
        if let Some(Err(error)) = after.map(check_healing_delay) {
            return Err(HubAdminError::Impossible(error.to_string()));
        }
        self.change_hubs(MetaCommand::Topology(TopologyCommand::SetHealing {
            enabled,
            after_seconds: after.map(|after| after.as_secs()),
        }))
        .await?;
        Ok(self.healing())
    }
}

/// Records this node's zone in the meta state.
pub(crate) async fn report_zone(shared: Arc<Shared>) {
    let mut states = shared.meta_state.clone();
    let me = shared.me;
    loop {
        let meta = states.borrow_and_update().clone();
        if announced(&shared) {
            let is_recorded = meta.topology.zones.get(&me) == shared.zone.as_ref();
            if is_recorded && !meta.topology.joining.contains(&me) {
                return;
            }
            let report = TopologyCommand::SetZone(me, shared.zone.clone());
            if !propose(&shared, report).await {
                sleep(CHECK_INTERVAL).await;
            }
        } else if states.changed().await.is_err() {
            return;
        }
    }
}

/// Evacuates and readmits nodes while this node leads the meta group.
pub(crate) async fn run(shared: Arc<Shared>) {
    let mut downtimes = Downtimes::default();
    let mut next_attempt = Instant::now();
    loop {
        sleep(CHECK_INTERVAL).await;
        let meta = shared.meta_state();
        downtimes.count(meta.nodes.keys().copied().filter(|id| !shared.reaches(*id)));
        let Some(group) = shared.meta_group().filter(|group| leads(group)) else {
            continue;
        };
        if readmit(&shared, &meta).await {
            continue;
        }
        let healing = meta.topology.healing();
        let due = &downtimes.down_for_at_least(healing.delay()) - &meta.topology.evacuated;
        if healing.enabled && (!due.is_empty() || Instant::now() >= next_attempt) {
            let overdue = lost_by_majority(&shared, group, due).await;
            evacuate(
                &shared,
                &meta,
                overdue,
                downtimes.down_for_at_least(Duration::ZERO),
            )
            .await;
            next_attempt = Instant::now() + RETRY_INTERVAL;
        }
    }
}

/// Readmits evacuated nodes that have been up for the healing delay. Returns whether there were any.
async fn readmit(shared: &Shared, meta: &MetaState) -> bool {
    let delay = meta.topology.healing().delay();
    let has_recovered = |node: &NodeId| {
        if *node == shared.me {
            shared.started.elapsed() >= delay
        } else {
            shared
                .network
                .up_since(*node)
                .is_some_and(|since| since.elapsed() >= delay)
        }
    };
    let recovered = BTreeSet::from_iter(
        meta.topology
            .evacuated
            .iter()
            .copied()
            .filter(has_recovered),
    );
    if recovered.is_empty() {
        return false;
    }
    shared.record_usage().await;
    if propose(shared, TopologyCommand::Readmit(recovered.clone())).await {
        tracing::info!("readmitting {} after evacuation", list_nodes(recovered));
    }
    true
}

/// Returns the `nodes` that a majority cannot reach, so that a single broken link evacuates nothing.
async fn lost_by_majority(
    shared: &Shared,
    group: &Group,
    nodes: BTreeSet<NodeId>,
) -> BTreeSet<NodeId> {
    let confirm = async |node: NodeId| {
        is_lost_by_majority(shared, group, node)
            .await
            .then_some(node)
    };
    let responses = join_all(nodes.into_iter().map(confirm)).await;
    responses.into_iter().flatten().collect()
}

async fn evacuate(
    shared: &Shared,
    meta: &MetaState,
    overdue: BTreeSet<NodeId>,
    down: BTreeSet<NodeId>,
) {
    if overdue.is_empty() && down.is_disjoint(&meta.topology.evacuated) {
        return;
    }
    let command = |no_room: &BTreeSet<NodeId>| TopologyCommand::Evacuate {
        overdue: overdue.clone(),
        down: down.clone(),
        no_room: no_room.clone(),
    };
    let mut no_room = BTreeSet::new();
    let mut copies = new_replicas(meta, command(&no_room));
    if !copies.is_empty() {
        let usage = shared.query_disk_usage(None).await;
        no_room = shared.query_stores(Check::Known).await.unwritable_nodes();
        copies = new_replicas(meta, command(&no_room));
        while let Some(node) = find_node_without_space(&copies, &usage) {
            no_room.insert(node);
            copies = new_replicas(meta, command(&no_room));
        }
    }
    if (!overdue.is_empty() || !copies.is_empty()) && propose(shared, command(&no_room)).await {
        metrics::replicas_healed(copies.len());
        let evacuated = meta.topology.evacuated.intersection(&down).chain(&overdue);
        tracing::warn!(
            replicas = copies.len(),
            "evacuating {}, down for longer than the healing delay",
            list_nodes(evacuated.copied())
        );
    }
}

/// Returns the replicas that a command would create.
fn new_replicas(meta: &MetaState, change: TopologyCommand) -> Vec<(HubId, PartitionId, NodeId)> {
    let mut planned = meta.clone();
    planned.apply(MetaCommand::Topology(change));
    let mut copies = Vec::new();
    for (hub, partition, _) in meta.placements() {
        let present = meta.members(hub, partition);
        let future = planned.members(hub, partition).into_iter();
        let added = future.filter(|node| !present.contains(node));
        copies.extend(added.map(|node| (hub, partition, node)));
    }
    copies
}

/// Returns a node without disk space for its new replicas, assuming that each will be as large as its partition's
/// largest replica.
fn find_node_without_space(
    copies: &[(HubId, PartitionId, NodeId)],
    usage: &BTreeMap<NodeId, NodeUsage>,
) -> Option<NodeId> {
    let mut sizes = BTreeMap::<(HubId, u16), f64>::new();
    for replica in usage.values().flat_map(|node| &node.replicas) {
        let size = sizes.entry((replica.hub, replica.partition)).or_default();
        *size = size.max(replica.bytes);
    }
    let mut needed = BTreeMap::<NodeId, f64>::new();
    for (hub, partition, node) in copies {
        let size = sizes.get(&(*hub, partition.get())).copied();
        *needed.entry(*node).or_default() += size.unwrap_or(0.0) * HEADROOM;
    }
    needed.into_iter().find_map(|(node, bytes)| {
        let disk = usage.get(&node)?;
        let reserve = RESERVE_BYTES.min(disk.disk_bytes * RESERVE_SHARE);
        (disk.free_bytes < bytes + reserve).then_some(node)
    })
}

/// Proposes `change` and returns whether it was applied locally. Callers retry later.
async fn propose(shared: &Shared, change: TopologyCommand) -> bool {
    match shared.propose_meta(MetaCommand::Topology(change)).await {
        Ok(MetaOutcome::Revised(revision)) => {
            shared.await_meta(|meta| meta.revision >= revision).await
        }
        Ok(MetaOutcome::Done | MetaOutcome::Rejected(_)) | Err(_) => false,
    }
}

// === impl Downtimes ===

impl Downtimes {
    /// Adds one nominal interval to each node in `down`, so that a local stall does not count against peers.
    fn count(&mut self, down: impl Iterator<Item = NodeId>) {
        let downtime = |node| self.0.get(&node).map(|time| *time + CHECK_INTERVAL);
        let counted = down.map(|node| (node, downtime(node).unwrap_or_default()));
        self.0 = counted.collect();
    }

    fn down_for_at_least(&self, delay: Duration) -> BTreeSet<NodeId> {
        let long = self.0.iter().filter(|(_, time)| **time >= delay);
        long.map(|(node, _)| *node).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::control::usage::ReplicaUsage;
    use crate::meta::samples::nodes;

    #[test]
    fn downtime_resets_when_the_node_is_reachable() {
        let mut downtimes = Downtimes::default();
        for down in [&[1, 2][..], &[1], &[1, 2], &[1, 2]] {
            downtimes.count(nodes(down).into_iter());
        }
        assert_eq!(downtimes.down_for_at_least(Duration::ZERO), nodes(&[1, 2]));
        assert_eq!(downtimes.down_for_at_least(2 * CHECK_INTERVAL), nodes(&[1]));
    }

    #[test]
    fn a_node_gets_no_replicas_that_would_fill_its_disk() {
        let node = |free_gigabytes: f64| NodeUsage {
            free_bytes: free_gigabytes * 1e9,
            disk_bytes: 100e9,
            replicas: vec![ReplicaUsage {
                bytes: 10e9,
                ..ReplicaUsage::default()
            }],
        };
        let copies = [(HubId(0), PartitionId(0), NodeId(4))];
        let check = |free| find_node_without_space(&copies, &[(NodeId(4), node(free))].into());
        assert_eq!(check(13.0), None);
        assert_eq!(check(11.5), Some(NodeId(4)));
    }
}
