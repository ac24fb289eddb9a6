//! Moves a hub to other nodes while it serves.
//!
//! ```text
//!  copying     the new nodes copy every partition, at a limited rate       abort: they discard their copies
//!  switching   the placement is the new one; voters, then leaders follow   the old nodes remain learners
//!  addresses   each moves to a new node, so a device reconnects once
//!  (end)       the old nodes drop their replicas, and free the disk space
//! ```
//!
//! The meta state holds the phase, and [`hosting`](crate::control::hosting) and
//! [`membership`](crate::control::membership) follow it as they follow any placement. The meta leader only ends a phase
//! when the partitions' leaders report its work as done. A node failure therefore only delays a move.

mod progress;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use roost_engine::GroupId;
use roost_model::{HubId, NodeId, PartitionId};

pub use self::progress::MoveProgress;
use crate::control::hub_admin::HubAdminError;
use crate::control::membership::leads;
use crate::control::usage::NodeUsage;
use crate::ids::partition_of_group;
use crate::meta::{MetaCommand, MetaOutcome, MetaState, Move, MovePhase, PlacementCommand};
use crate::shared::{Cluster, Shared};
use crate::slot::move_wait::MoveWait;

/// Default copy rate for each new node, in bytes per second.
pub const DEFAULT_MOVE_RATE: u64 = 50_000_000;
/// Free space that a node needs, as a multiple of the size of its new replicas.
const HEADROOM: f64 = 1.1;
/// How long a new move waits for ongoing elections.
const LEADERS_TIMEOUT: Duration = Duration::from_secs(5);
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

// === impl Cluster ===

impl Cluster {
    /// Starts moving a hub to the nodes in `to`, or to all nodes if it is empty. Each new node receives at most `rate`
    /// bytes per second. A hub that is already on these nodes is only confined to them.
    ///
    /// # Errors
    /// [`HubAdminError`], for example if a new node is down, lacks room, or none could hold a floating IP of the hub.
    pub async fn begin_move(
        &self,
        hub: HubId,
        to: BTreeSet<NodeId>,
        rate: u64,
    ) -> Result<(), HubAdminError> {
        let shared = self.shared();
        shared.record_usage().await;
        let mut planned = MetaState::clone(&shared.meta_state());
        if planned.would_only_confine(hub, &to) {
            return self
                .change_hubs(MetaCommand::Placement(PlacementCommand::SetHome(hub, to)))
                .await;
        }
        let command = MetaCommand::Placement(PlacementCommand::BeginMove { hub, to, rate });
        planned.try_apply(command.clone())?;
        if !shared.await_leaders(hub, LEADERS_TIMEOUT).await {
            return Err(HubAdminError::Impossible(format!(
                "some partitions of {} have no leader, and only a leader can copy one: `roost cluster status` says what to do",
                planned.hub_label(hub)
            )));
        }
        if let Some(moving) = &planned.moving {
            check_disk_space(&planned, moving, &shared.query_disk_usage(Some(hub)).await)?;
            if !moving.to.is_empty() {
                for (ip, _) in planned.addresses_of(hub) {
                    shared.eligible_holders(ip, &moving.to).await?;
                }
            }
        }
        self.change_hubs(command).await
    }

    /// Changes the rate of a running move, in bytes per second.
    ///
    /// # Errors
    /// [`HubAdminError`], for example if the hub is not moving.
    pub async fn set_move_rate(&self, hub: HubId, rate: u64) -> Result<(), HubAdminError> {
        self.change_hubs(MetaCommand::Placement(PlacementCommand::SetRate(hub, rate)))
            .await
    }

    /// Aborts a move. The new nodes discard their copies.
    ///
    /// # Errors
    /// [`HubAdminError`], for example if the hub has already switched to the new nodes.
    pub async fn abort_move(&self, hub: HubId) -> Result<(), HubAdminError> {
        self.change_hubs(MetaCommand::Placement(PlacementCommand::AbortMove(hub)))
            .await
    }

    /// Returns the progress of a hub's move, or `None` if it is not moving.
    pub async fn move_progress(&self, hub: HubId) -> Option<MoveProgress> {
        self.shared().meta_state().move_of(hub)?;
        let usage = self.shared().query_usage(Some(hub)).await;
        let meta = self.shared().meta_state();
        Some(progress::estimate(&meta, meta.move_of(hub)?, &usage))
    }
}

fn check_disk_space(
    meta: &MetaState,
    moving: &Move,
    usage: &BTreeMap<NodeId, NodeUsage>,
) -> Result<(), HubAdminError> {
    let copies = progress::copies(meta, moving, usage);
    let targets = copies
        .iter()
        .map(|copy| copy.node)
        .chain(moving.to.iter().copied());
    for node in targets.collect::<BTreeSet<_>>() {
        let Some(report) = usage.get(&node) else {
            return Err(HubAdminError::Impossible(format!(
                "node {node} does not answer: bring it back, or move the hub to other nodes"
            )));
        };
        let own = copies.iter().filter(|copy| copy.node == node);
        let needed = own.map(|copy| copy.bytes).sum::<f64>() * HEADROOM;
        if report.free_bytes < needed {
            let [needed, free] = [needed, report.free_bytes].map(|bytes| (bytes / 1e6).round());
            return Err(HubAdminError::Impossible(format!(
                "node {node} has no room for the hub: it needs {needed} MB, and {free} MB are free"
            )));
        }
    }
    Ok(())
}

/// The rate limit for a group's data, while a move copies it to this node.
pub(crate) fn copy_rate(shared: &Shared, group: GroupId) -> Option<u64> {
    let (hub, partition) = partition_of_group(group)?;
    let meta = shared.meta_state();
    let moving = meta
        .move_of(hub)
        .filter(|moving| moving.phase == MovePhase::Copying)?;
    (!meta.replicas(hub, partition).contains(&shared.me)).then_some(moving.rate)
}

/// Advances each move through its phases while this node leads the meta group.
pub(crate) async fn run(shared: Arc<Shared>) {
    let mut meta = shared.meta_state.clone();
    let mut slots = MoveWait::default();
    while meta.wait_for(|meta| meta.moving.is_some()).await.is_ok() {
        if shared.meta_group().is_some_and(leads) {
            advance(&shared, &mut slots).await;
        } else {
            slots = MoveWait::default();
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}

async fn advance(shared: &Arc<Shared>, slots: &mut MoveWait) {
    let meta = shared.meta_state();
    let Some(moving) = &meta.moving else { return };
    let is_done = match moving.phase {
        MovePhase::Addresses => shared.migrate_addresses(moving.hub).await,
        _ => {
            let usage = shared.query_usage(Some(moving.hub)).await;
            let progress = progress::estimate(&meta, moving, &usage);
            progress.partitions_done == progress.partitions
        }
    };
    if !is_done {
        return;
    }
    if let Some(reason) = describe_incomplete(shared, &meta, moving).await {
        return tracing::debug!(
            hub = meta.hub_label(moving.hub),
            reason,
            "the move waits for files"
        );
    }
    let cluster = Cluster {
        shared: shared.clone(),
    };
    if moving.phase == MovePhase::Switching
        && let Some(hub) = cluster.hub(moving.hub)
        && !slots.is_over(&hub).await
    {
        return;
    }
    *slots = MoveWait::default();
    let id = moving.id;
    let phase = moving.phase;
    let ended = shared.propose_meta(MetaCommand::Placement(PlacementCommand::EndPhase {
        id,
        phase,
    }));
    if let Ok(MetaOutcome::Revised(_)) = ended.await {
        let step = match phase {
            MovePhase::Copying => "the new nodes have all partitions; switching to them",
            MovePhase::Switching => "the new nodes lead and vote; moving the floating IPs",
            MovePhase::Addresses => "the hub has moved; the old nodes drop its data",
        };
        tracing::info!(hub = meta.hub_label(moving.hub), "{step}");
    }
}

/// Describes the data outside the log, such as files, that the target nodes still lack.
async fn describe_incomplete(shared: &Shared, meta: &MetaState, moving: &Move) -> Option<String> {
    let nodes = match moving.phase {
        MovePhase::Copying => &moving.learners,
        MovePhase::Switching => &meta.hubs.get(&moving.hub)?.placement,
        MovePhase::Addresses => return None,
    };
    let partitions = (0..).map(PartitionId).zip(nodes);
    let replicas = partitions.flat_map(|(id, nodes)| nodes.iter().map(move |node| (id, *node)));
    let service = shared.hosted_hub(moving.hub)?.service()?;
    service.describe_incomplete(replicas.collect()).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::control::usage::ReplicaUsage;
    use crate::meta::samples::{nodes, with_spare_nodes};

    #[test]
    fn the_error_names_a_target_node_that_is_down_or_full() {
        let mut meta = with_spare_nodes();
        let hub = HubId(1);
        let begin = PlacementCommand::BeginMove {
            hub,
            to: nodes(&[3, 4, 5]),
            rate: 1,
        };
        meta.try_apply(MetaCommand::Placement(begin)).unwrap();
        let replica = |partition| ReplicaUsage {
            partition,
            bytes: 500e6,
            ..ReplicaUsage::default()
        };
        // Node 3 has its replicas already, and needs no room.
        let old = NodeUsage {
            replicas: vec![replica(0), replica(1)],
            ..NodeUsage::default()
        };
        let mut usage = BTreeMap::from([(NodeId(3), old)]);
        let mut check = |node, free_bytes| {
            usage.insert(
                NodeId(node),
                NodeUsage {
                    free_bytes,
                    ..NodeUsage::default()
                },
            );
            check_disk_space(&meta, meta.moving.as_ref().unwrap(), &usage)
                .map_err(|error| error.to_string())
        };
        assert!(
            check(4, 2e9)
                .unwrap_err()
                .starts_with("node 5 does not answer")
        );
        let expected = "node 5 has no room for the hub: it needs 1100 MB, and 1050 MB are free";
        assert_eq!(check(5, 1.05e9), Err(expected.to_owned()));
        assert_eq!(check(5, 1.2e9), Ok(()));
    }
}
