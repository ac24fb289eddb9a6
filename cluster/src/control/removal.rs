//! Removes a node from the cluster if every group keeps its quorum without it.
//!
//! A removed node is disconnected at once, and its replicas are rebuilt elsewhere afterwards. Removing another node
//! before then can permanently cost a group its quorum. So all leaders are first asked for their voters:
//!
//! ```text
//!  remove 4 ─► every node: reports the groups that it leads, their voters and the reachable ones
//!                 every group has a leader, and a majority without 4 and without those
//!                 that are removed already ─► meta group, unless another removal came in between
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bincode::{Decode, Encode};
use bytes::Bytes;
use futures::future::join_all;
use openraft::async_runtime::watch::WatchReceiver as _;
use roost_engine::GroupId;
use roost_model::{NodeId, codec};
use tokio::time::{Instant, sleep, timeout};

use crate::control::membership;
use crate::control::propose::MetaUnavailable;
use crate::control::quorum_loss::QuorumLoss;
use crate::control::report::{ReplicaReport, Reports};
use crate::ids::{META_GROUP, list_nodes, partition_of_group};
use crate::meta::{MetaCommand, MetaOutcome, MetaRejection, MetaState};
use crate::net::message_kinds;
use crate::replica::group::Group;
use crate::shared::{Cluster, Shared};
use crate::store::Check;

const VERSION: u8 = 1;
/// How long a removal waits for ongoing elections and membership changes.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// Bounds the leadership check, which never completes without a quorum.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(1);
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);

/// Why a node could not be removed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RemovalError {
    /// The meta group refused.
    #[error(transparent)]
    Rejected(MetaRejection),
    /// The meta group did not answer.
    #[error(transparent)]
    Unavailable(MetaUnavailable),
    /// A group needs the node: without it, the group would have no majority.
    #[error(
        "without node {node} {group} would have no quorum: its voters are {voters}, of which \
         {others} would be left; wait until it has moved, or bring a node back"
    )]
    NeedsIt {
        node: NodeId,
        group: String,
        voters: String,
        others: String,
    },
    /// A group has no leader to confirm that the removal is safe.
    #[error("{0} has no leader at the moment, so its quorum without the node cannot be checked")]
    NoLeader(String),
    /// A partition with a replica on the node has lost its quorum.
    #[error(
        "{group} has lost its quorum, so it cannot replace a replica: bring {down} back; if the data there is \
         permanently lost, run `roost hub rescue {hub}`"
    )]
    NoQuorum {
        group: String,
        hub: String,
        down: String,
    },
    /// The node may have the last copy of files, or too few other replicas have healthy stores.
    #[error(
        "{0}; the node is still needed: try again when `roost cluster status` no longer shows that problem"
    )]
    FilesIncomplete(String),
}

/// A leader's report on its group.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct LeaderReport {
    pub(crate) group: u32,
    /// The voter sets that each need a majority. There are several during a membership change.
    pub(crate) voters: Vec<BTreeSet<NodeId>>,
    /// The voters that are reachable and caught up, including the leader.
    pub(crate) reached: BTreeSet<NodeId>,
}

// === impl Cluster ===

impl Cluster {
    /// Permanently removes a node once no group needs it for a quorum. Returns when the removal is committed.
    ///
    /// # Errors
    /// [`RemovalError::NeedsIt`] or [`RemovalError::NoLeader`] when a group still needs the node after ten
    /// seconds; nothing has changed then.
    pub async fn remove_node(&self, node: NodeId) -> Result<(), RemovalError> {
        let shared = self.shared();
        shared.record_usage().await;
        let deadline = Instant::now() + SETTLE_TIMEOUT;
        loop {
            let error = match shared.try_remove(node).await {
                Ok(()) => return Ok(()),
                Err(error) => error,
            };
            let is_transient = match &error {
                RemovalError::NeedsIt { .. }
                | RemovalError::NoLeader(_)
                | RemovalError::NoQuorum { .. }
                | RemovalError::FilesIncomplete(_) => true,
                RemovalError::Rejected(rejection) => *rejection == MetaRejection::AnotherRemoval,
                RemovalError::Unavailable(_) => false,
            };
            if !is_transient || Instant::now() >= deadline {
                return Err(error);
            }
            sleep(RETRY_DELAY).await;
        }
    }
}

// === impl Shared ===

impl Shared {
    async fn try_remove(&self, node: NodeId) -> Result<(), RemovalError> {
        let meta = self.meta_state();
        let after = meta.retired.len() as u32;
        // The meta group itself refuses to remove an unknown node or the last node.
        if meta.nodes.contains_key(&node) && meta.nodes.len() > 1 {
            let members: BTreeSet<NodeId> = meta.nodes.keys().copied().collect();
            let (by_node, reports) =
                tokio::join!(self.query_leaders(&members), self.query_reports());
            let leaders = by_node
                .into_iter()
                .flat_map(|(_, groups)| groups)
                .map(|leader| (leader.group, leader))
                .collect();
            check_removable(node, &members, &meta, &leaders, &reports)?;
            // A node that is down cannot supply data, so its stores do not block the removal.
            if self.reaches(node) {
                let stores = self.query_stores(Check::Current).await;
                if let Some(reason) = stores
                    .lag_of_others(node)
                    .or_else(|| stores.why_node_is_needed(node, &meta))
                {
                    return Err(RemovalError::FilesIncomplete(reason));
                }
            }
        }
        let command = MetaCommand::Remove { node, after };
        match self.propose_meta(command).await {
            Ok(MetaOutcome::Rejected(rejection)) => Err(RemovalError::Rejected(rejection)),
            Ok(_) => Ok(()),
            Err(unavailable) => Err(RemovalError::Unavailable(unavailable)),
        }
    }

    /// The nodes' reports on the groups that they lead; empty for a node that does not answer.
    pub(crate) async fn query_leaders(
        &self,
        nodes: &BTreeSet<NodeId>,
    ) -> Vec<(NodeId, Vec<LeaderReport>)> {
        let query = async |node: &NodeId| (*node, self.query_leader(*node).await);
        join_all(nodes.iter().map(query)).await
    }

    async fn query_leader(&self, node: NodeId) -> Vec<LeaderReport> {
        if node == self.me {
            return self.local_leader_reports().await;
        }
        let call = self.network.call(
            node,
            message_kinds::LEADER_REPORTS,
            Bytes::new(),
            QUERY_TIMEOUT,
        );
        let response = call.await.ok();
        let decoded =
            response.and_then(|bytes| codec::decode::<Vec<LeaderReport>>(VERSION, &bytes).ok());
        decoded.map(|(_, reports)| reports).unwrap_or_default()
    }

    /// The groups that this node leads, confirmed by a majority of each.
    async fn local_leader_reports(&self) -> Vec<LeaderReport> {
        let reports = self.groups().into_iter().map(|group| async move {
            let confirmed = timeout(CONFIRMATION_TIMEOUT, group.confirm_leadership()).await;
            matches!(confirmed, Ok(true)).then(|| self.describe(&group))
        });
        join_all(reports).await.into_iter().flatten().collect()
    }

    fn describe(&self, group: &Group) -> LeaderReport {
        let (newest, committed) = {
            let metrics = group.raft.server_metrics();
            let metrics = metrics.borrow_watched();
            let newest = metrics.membership_config.membership().clone();
            let committed = metrics.committed_membership_config.membership().clone();
            (newest, committed)
        };
        // Until the newest membership is committed, another leader may revert to the previous one.
        let sets = [newest.get_joint_config(), committed.get_joint_config()];
        let voters: Vec<BTreeSet<NodeId>> = sets
            .into_iter()
            .flatten()
            .map(|set| set.iter().copied().map(NodeId).collect())
            .collect();
        let reached = voters.iter().flatten().copied();
        let reached = reached.filter(|node| membership::is_up_and_caught_up(self, group, *node));
        LeaderReport {
            group: group.id.0,
            reached: reached.collect(),
            voters,
        }
    }
}

/// Handles [`message_kinds::LEADER_REPORTS`].
pub(crate) async fn handle_leader_reports(shared: &Shared) -> Bytes {
    codec::encode(VERSION, &shared.local_leader_reports().await).into()
}

/// Checks that every group keeps its quorum without `node`. `members` lists the cluster's current nodes.
pub(crate) fn check_removable(
    node: NodeId,
    members: &BTreeSet<NodeId>,
    meta: &MetaState,
    leaders: &BTreeMap<u32, LeaderReport>,
    reports: &Reports,
) -> Result<(), RemovalError> {
    for group in std::iter::once(META_GROUP).chain(meta.partition_groups()) {
        let Some(leader) = leaders.get(&group.0) else {
            check_leaderless(node, group, meta, reports)?;
            continue;
        };
        let others: BTreeSet<NodeId> = leader
            .reached
            .iter()
            .copied()
            .filter(|other| *other != node && members.contains(other))
            .collect();
        let lost = leader
            .voters
            .iter()
            .find(|voters| voters.intersection(&others).count() * 2 <= voters.len());
        if let Some(voters) = lost {
            return Err(RemovalError::NeedsIt {
                node,
                group: meta.group_name(group),
                voters: list(voters),
                others: list(&voters.intersection(&others).copied().collect()),
            });
        }
    }
    Ok(())
}

/// Checks that `node` neither holds nor is assigned a replica of a leaderless group, according to its running replicas.
fn check_leaderless(
    node: NodeId,
    group: GroupId,
    meta: &MetaState,
    reports: &Reports,
) -> Result<(), RemovalError> {
    let no_leader = || RemovalError::NoLeader(meta.group_name(group));
    let (hub, partition) = partition_of_group(group).ok_or_else(no_leader)?;
    let is_involved = |(holder, replica): (NodeId, &ReplicaReport)| {
        holder == node
            || replica
                .voters
                .iter()
                .any(|voters| voters.contains(&node.get()))
    };
    let losses = QuorumLoss::find(meta, reports);
    let loss = losses
        .into_iter()
        .find(|loss| (loss.hub, loss.partition) == (hub, partition));
    let is_known = reports.best(group).is_some() || (loss.is_some() && !reports.0.is_empty());
    if is_known
        && !meta.members(hub, partition).contains(&node)
        && !reports.replicas(group).any(is_involved)
    {
        return Ok(());
    }
    Err(
        match loss.filter(|loss| !reports.0.is_empty() && !loss.down.is_empty()) {
            Some(loss) => RemovalError::NoQuorum {
                group: meta.group_name(group),
                hub: meta.hub_label(hub),
                down: list_nodes(loss.down),
            },
            None => no_leader(),
        },
    )
}

fn list(nodes: &BTreeSet<NodeId>) -> String {
    if nodes.is_empty() {
        return "none".to_owned();
    }
    let nodes: Vec<String> = nodes.iter().map(NodeId::to_string).collect();
    nodes.join(", ")
}

#[cfg(test)]
mod tests {
    use roost_model::PartitionId;

    use super::*;
    use crate::ids::{FIRST_HUB, partition_group};
    use crate::meta::samples::with_hubs;

    /// Runs the check without node reports.
    fn check_removable(
        node: NodeId,
        members: &BTreeSet<NodeId>,
        meta: &MetaState,
        leaders: &BTreeMap<u32, LeaderReport>,
    ) -> Result<(), RemovalError> {
        super::check_removable(node, members, meta, leaders, &Reports::default())
    }

    fn nodes<const N: usize>(ids: [u64; N]) -> BTreeSet<NodeId> {
        ids.into_iter().map(NodeId).collect()
    }

    /// The meta group and one partition, both with these voters.
    fn leader_reports(
        voters: &[BTreeSet<NodeId>],
        reached: BTreeSet<NodeId>,
    ) -> BTreeMap<u32, LeaderReport> {
        let groups = [META_GROUP, partition_group(FIRST_HUB, PartitionId(0))];
        let of = |group: u32| LeaderReport {
            group,
            voters: voters.to_vec(),
            reached: reached.clone(),
        };
        groups.map(|group| (group.0, of(group.0))).into()
    }

    #[test]
    fn one_of_three_nodes_can_be_removed_whether_up_or_down() {
        let members = nodes([1, 2, 3]);
        let all = leader_reports(&[nodes([1, 2, 3])], nodes([1, 2, 3]));
        assert_eq!(
            check_removable(NodeId(3), &members, &with_hubs(&[1]), &all),
            Ok(())
        );
        let without = leader_reports(&[nodes([1, 2, 3])], nodes([1, 2]));
        assert_eq!(
            check_removable(NodeId(3), &members, &with_hubs(&[1]), &without),
            Ok(())
        );
    }

    #[test]
    fn removal_is_refused_while_a_removed_node_is_still_a_voter() {
        // Node 1 was removed, and its replica has not moved to node 3 yet.
        let members = nodes([2, 3, 4]);
        let group = leader_reports(&[nodes([1, 2, 4])], nodes([2, 4]));
        let refused = check_removable(NodeId(4), &members, &with_hubs(&[1]), &group).unwrap_err();
        assert_eq!(
            refused.to_string(),
            "without node 4 the meta group would have no quorum: its voters are 1, 2, 4, of which \
             2 would be left; wait until it has moved, or bring a node back"
        );
        assert_eq!(
            check_removable(NodeId(3), &members, &with_hubs(&[1]), &group),
            Ok(())
        );
    }

    #[test]
    fn removal_is_refused_while_another_voter_is_down() {
        let members = nodes([1, 2, 3]);
        let group = leader_reports(&[nodes([1, 2, 3])], nodes([1, 2]));
        assert!(check_removable(NodeId(2), &members, &with_hubs(&[1]), &group).is_err());
    }

    #[test]
    fn removal_must_leave_a_majority_in_both_joint_voter_sets() {
        let members = nodes([2, 3, 4, 5]);
        let change = [nodes([1, 2, 3]), nodes([2, 3, 4])];
        let group = leader_reports(&change, nodes([2, 3, 4]));
        assert_eq!(
            check_removable(NodeId(4), &members, &with_hubs(&[1]), &group),
            Ok(())
        );
        assert!(check_removable(NodeId(3), &members, &with_hubs(&[1]), &group).is_err());
    }

    #[test]
    fn a_leaderless_group_blocks_removal() {
        let members = nodes([1, 2, 3]);
        let group = leader_reports(&[nodes([1, 2, 3])], nodes([1, 2, 3]));
        let refused = check_removable(NodeId(3), &members, &with_hubs(&[2]), &group);
        assert_eq!(refused, Err(RemovalError::NoLeader("partition 1".into())));
        let refused = check_removable(NodeId(3), &members, &with_hubs(&[1, 1]), &group);
        let name = "partition 0 of hub1.local".into();
        assert_eq!(refused, Err(RemovalError::NoLeader(name)));
    }
}
