//! Rescues a hub whose partitions have permanently lost their quorum, while the cluster serves its other hubs.
//!
//! ```text
//!  retire the lost nodes ─► find the best surviving replica ─► its node applies its whole log, and forks it
//! ```
//!
//! A fork starts a new history from a replica's rows, with new voters. Retiring the lost nodes ends the old history:
//! they are refused, and without them the old voters cannot elect a leader. The fork's voters are its node and the
//! nodes in the partition's placement. Only that node has the fork, so it is elected and sends the others snapshots.
//! Partitions that still have a quorum are not touched. Every step can be repeated.

use std::collections::BTreeSet;
use std::time::Duration;

use bincode::{Decode, Encode};
use openraft::storage::RaftLogStorage as _;
pub use roost_admin::RescuedPartition;
use roost_model::{HubId, NodeId, PartitionId};
use roost_partition::Position;
use serde::{Deserialize, Serialize};

use super::RecoveryError;
use super::survivor::{Survivor, open_for_replay};
use crate::blocking;
use crate::control::hosting;
use crate::control::hub_admin::HubAdminError::{self, Impossible};
use crate::control::quorum_loss::QuorumLoss;
use crate::control::report::Reports;
use crate::ids::{META_GROUP, list_nodes, partition_group};
use crate::meta::{MetaCommand, MetaRejection};
use crate::net::message_kinds;
use crate::net::peer_call::{self, PeerCall};
use crate::net::refusal::{STOPPED, refused};
use crate::net::rpc::Refused;
use crate::replica::raft::encoding::{position, voters_bytes};
use crate::replica::raft::types::Vote;
use crate::shared::{Cluster, Shared};

/// A fork's term is this far above its replica's. Nodes that once held a replica remember its last term, and never vote
/// for a log behind it.
const TERM_JUMP: u64 = 1_000_000;
/// How long a rescue waits for the new leaders before it returns.
const LEADERS_TIMEOUT: Duration = Duration::from_secs(20);

/// The plan or result of a hub's rescue.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct HubRescue {
    /// The nodes that are down and may hold replicas of these partitions. A rescue retires them.
    pub lost: BTreeSet<u64>,
    /// The partitions without a quorum.
    pub partitions: Vec<RescuedPartition>,
    /// Other hubs that have lost their quorum with these nodes, and need a rescue of their own afterwards.
    pub other_hubs: BTreeSet<String>,
}

/// Asks a node to fork its replica of a partition.
#[derive(Debug, Encode, Decode)]
pub(crate) struct ForkReplica {
    hub: HubId,
    partition: PartitionId,
    /// The end of the log when the replica was chosen. If it has grown, another rescue came first.
    last: Option<Position>,
    voters: BTreeSet<u64>,
}

impl PeerCall for ForkReplica {
    const KIND: u8 = message_kinds::FORK;
    /// A fork's duration grows with the log and the twins. The call fails when the node dies or its disk hangs.
    const TIMEOUT: Duration = Duration::MAX;
    type Response = ();
}

impl HubRescue {
    /// Plans a rescue without changing anything.
    ///
    /// # Errors
    /// [`HubAdminError`], for example if the hub has its quorum or the meta group has none.
    pub async fn plan(cluster: &Cluster, hub: HubId) -> Result<HubRescue, HubAdminError> {
        Ok(survey(cluster, hub).await?.0)
    }

    /// Rescues a hub. The operator must confirm the exact loss: the `lost` nodes, and in `accepted` the partitions
    /// of which no voter has survived.
    ///
    /// # Errors
    /// As [`HubRescue::plan`], and if `lost` or `accepted` does not match the plan; nothing has changed then. After any
    /// other error the rescue can be run again.
    pub async fn run(
        cluster: &Cluster,
        hub: HubId,
        lost: &BTreeSet<u64>,
        accepted: &BTreeSet<u16>,
    ) -> Result<HubRescue, HubAdminError> {
        let shared = cluster.shared();
        let mut plan = HubRescue::plan(cluster, hub).await?;
        // The rescue of another hub, or an interrupted one, may have retired some of the lost nodes already.
        let retired = shared.meta_state().retired.clone();
        let already_retired = lost.iter().filter(|node| retired.contains(&NodeId(**node)));
        plan.lost.extend(already_retired);
        plan.check(lost, accepted)?;
        for node in lost.iter().copied().map(NodeId) {
            let meta = shared.meta_state();
            if meta.nodes.contains_key(&node) {
                let after = meta.retired.len() as u32;
                cluster
                    .change_hubs(MetaCommand::Remove { node, after })
                    .await?;
                shared.await_meta(|meta| meta.retired.contains(&node)).await;
            }
        }
        // Survey again, now that the logs can no longer grow.
        let (mut rescue, reports) = survey(cluster, hub).await?;
        rescue.lost.extend(lost);
        rescue.check(lost, accepted)?;
        for partition in &rescue.partitions {
            request_fork(shared, hub, PartitionId(partition.id), &reports).await?;
        }
        shared.await_leaders(hub, LEADERS_TIMEOUT).await;
        Ok(rescue)
    }

    fn check(&self, lost: &BTreeSet<u64>, accepted: &BTreeSet<u16>) -> Result<(), HubAdminError> {
        if *lost != self.lost {
            return Err(Impossible(format!(
                "the lost nodes must be exactly those that are down and held the hub's partitions: {}. Start a node \
                 whose data has survived before the rescue",
                list_nodes(self.lost.iter().copied().map(NodeId))
            )));
        }
        let incomplete = self
            .partitions
            .iter()
            .filter(|partition| !partition.is_complete);
        let incomplete = Vec::from_iter(incomplete.map(|partition| partition.id));
        if incomplete.iter().all(|id| accepted.contains(id)) {
            return Ok(());
        }
        let ids = Vec::from_iter(incomplete.iter().map(u16::to_string)).join(",");
        Err(Impossible(format!(
            "no complete replica of some partitions has survived, with their devices and events: restore a backup, or \
             give them up with --accept-loss {ids}"
        )))
    }
}

async fn survey(cluster: &Cluster, hub: HubId) -> Result<(HubRescue, Reports), HubAdminError> {
    let shared = cluster.shared();
    let nodes = shared.meta_state().nodes.keys().copied().collect();
    let (leaders, reports) = tokio::join!(shared.query_leaders(&nodes), shared.query_reports());
    let led = BTreeSet::from_iter(leaders.iter().flat_map(|(_, led)| led).map(|led| led.group));
    if !led.contains(&META_GROUP.0) {
        let reason = "the meta group has no leader: if most nodes are permanently lost, stop the others and run `roost rescue`";
        return Err(Impossible(reason.to_owned()));
    }
    let meta = shared.meta_state();
    let is_unresponsive =
        |node: &NodeId| meta.nodes.contains_key(node) && !reports.0.contains_key(node);
    if let Some(node) = reports.running().into_iter().find(is_unresponsive) {
        return Err(Impossible(format!(
            "node {node} is running but does not answer this node; try again"
        )));
    }
    let mut losses = QuorumLoss::find(&meta, &reports);
    losses.retain(|loss| !led.contains(&partition_group(loss.hub, loss.partition).0));
    let (own, others): (Vec<_>, Vec<_>) = losses.into_iter().partition(|loss| loss.hub == hub);
    if own.is_empty() {
        return Err(Impossible(format!(
            "every partition of {} has its quorum, so there is nothing to rescue: replace a dead node with `roost cluster \
             remove`, which loses nothing",
            meta.hub_label(hub)
        )));
    }
    let lost = BTreeSet::from_iter(own.iter().flat_map(|loss| &loss.down).copied());
    let others = others.iter().filter(|loss| !loss.down.is_disjoint(&lost));
    let partitions = own.iter().map(|loss| {
        let group = partition_group(hub, loss.partition);
        let best = reports.best(group);
        RescuedPartition {
            id: loss.partition.get(),
            node: best.map(|(node, _)| node.get()),
            last_entry: best
                .and_then(|(_, best)| best.last)
                .map(|last| last.to_string()),
            is_complete: reports
                .replicas(group)
                .any(|(_, replica)| replica.is_complete),
        }
    });
    let rescue = HubRescue {
        partitions: partitions.collect(),
        other_hubs: others.map(|loss| meta.hub_label(loss.hub)).collect(),
        lost: lost.into_iter().map(NodeId::get).collect(),
    };
    Ok((rescue, reports))
}

async fn request_fork(
    shared: &Shared,
    hub: HubId,
    partition: PartitionId,
    reports: &Reports,
) -> Result<(), HubAdminError> {
    let meta = shared.meta_state();
    let placed = meta.replicas(hub, partition);
    let best = reports.best(partition_group(hub, partition));
    let node = best
        .map(|(node, _)| node)
        .or(placed.first().copied())
        .unwrap_or(shared.me);
    let running = placed.iter().filter(|node| reports.0.contains_key(node));
    let request = ForkReplica {
        hub,
        partition,
        last: best.and_then(|(_, best)| best.last),
        voters: running.chain([&node]).map(|node| node.get()).collect(),
    };
    let forked = if node == shared.me {
        fork(shared, request)
            .await
            .map_err(|error| error.to_string())
    } else {
        peer_call::call_peer(&shared.network, node, &request)
            .await
            .map_err(|error| error.to_string())
    };
    forked.map_err(|error| {
        Impossible(format!(
            "node {node} could not rescue partition {partition}: {error}; run the rescue again"
        ))
    })
}

pub(crate) async fn handle_request(shared: &Shared, request: ForkReplica) -> Result<(), Refused> {
    fork(shared, request)
        .await
        .map_err(|error| refused(STOPPED, error))
}

/// Forks the local replica and leaves it closed. The hosting task reopens it because it has a log.
async fn fork(shared: &Shared, request: ForkReplica) -> Result<(), RecoveryError> {
    let ForkReplica {
        hub,
        partition: id,
        last,
        voters,
    } = request;
    let _hosting = shared.hosting.write().await;
    let hosted = shared.hosted_hub(hub).ok_or(MetaRejection::UnknownHub)?;
    if let Some(replica) = hosted.replica(id) {
        hosting::stop_replica(shared, &hosted, &replica).await;
    }
    let group = partition_group(hub, id);
    let mut log = hosting::log_of(shared, group)?;
    if log.last_log_id()?.as_ref().map(position) != last {
        return Err(Impossible("its log has grown since it was chosen".to_owned()).into());
    }
    let term = log.vote()?.map_or(0, |vote| vote.leader_id.term) + TERM_JUMP;
    // Save the vote first: openraft requires it to be no older than the state, even after a crash in between.
    log.save_vote(&Vote::new(term, shared.me.get())).await?;
    let meta = shared.meta_state();
    let now = shared.time.now();
    let name = meta.group_name(group);
    let survivor = Survivor::running(shared.me, &shared.storage);
    let forked = blocking::run(move || {
        let mut partition = open_for_replay(&survivor.state, &meta, hub, id)?;
        survivor.replay(group, partition.applied().position, |entries| {
            Ok(partition.apply_entries(entries).map(drop)?)
        })?;
        drop(partition);
        roost_partition::save_last_messages(&survivor.state, group, id)?;
        roost_partition::schedule_wills(&survivor.state, group, now)?;
        let fork =
            roost_partition::fork(&survivor.state, group, id, voters_bytes(voters), now, term)?;
        Ok::<_, RecoveryError>(fork)
    });
    let fork = forked.await??;
    tracing::warn!(entry = %fork, "{name} is rescued from this node's replica");
    let state = shared.storage.state.clone();
    blocking::run(move || state.flush()).await??;
    Ok(log.continue_after(fork, shared.me).await?)
}
