//! Taking a node out of the cluster, when the others can do without it.
//!
//! A removed node is cut off at once, and the replicas that it held are made anew elsewhere afterwards.
//! Removing another one before that has happened can leave a group without a majority of its
//! voters, which can then never be changed. So the leaders of all groups are asked first who
//! votes:
//!
//! ```text
//!  remove 4 ─► every node: which groups do you lead, who votes in them, whom do you reach?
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
use roost_model::{NodeId, PartitionId, codec};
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

const VERSION: u8 = 1;
/// How long a removal waits for elections and membership changes that are under way.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// A leader that has lost its majority does not confirm that it leads.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(1);
const ASK_DEADLINE: Duration = Duration::from_secs(2);

/// Why a node stays.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RemovalError {
    /// The meta group refused.
    #[error(transparent)]
    Rejected(MetaRejection),
    /// The meta group did not answer.
    #[error(transparent)]
    Unavailable(MetaUnavailable),
    /// A group would be without a majority.
    #[error(
        "without node {node} {group} would have no majority: its voters are {voters}, of which \
         {others} would be left; wait until it has moved, or bring a node back"
    )]
    NeedsIt {
        node: NodeId,
        group: String,
        voters: String,
        others: String,
    },
    /// Nobody can tell whether a group can do without the node.
    #[error(
        "{0} has no leader at the moment, so nobody can tell whether it can do without the node"
    )]
    NoLeader(String),
    /// A partition in which the node has a part has lost its quorum.
    #[error(
        "{group} has lost its quorum, so it cannot replace a replica: bring {down} back; if the data there is gone for \
         good, run `roost hub rescue {hub}`"
    )]
    NoQuorum {
        group: String,
        hub: String,
        down: String,
    },
    /// The node may have the last copy of files.
    #[error(
        "{0}, which the node that is to go may have: try again when `roost files status` shows all replicas complete"
    )]
    FilesIncomplete(String),
}

/// A leader's report on its group.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Led {
    pub(crate) group: u32,
    /// The sets of voters of which a majority each is needed: two while voters are being changed.
    pub(crate) voters: Vec<BTreeSet<NodeId>>,
    /// The voters that the leader reaches and that have its log, itself included.
    pub(crate) reached: BTreeSet<NodeId>,
}

// === impl Cluster ===

impl Cluster {
    /// Takes a node out for good, once every group can do without it. Ready when the roster without it
    /// is durable on a majority.
    ///
    /// # Errors
    /// [`RemovalError::NeedsIt`] or [`RemovalError::NoLeader`] when a group cannot do without it for ten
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
            let may_pass = match &error {
                RemovalError::NeedsIt { .. }
                | RemovalError::NoLeader(_)
                | RemovalError::NoQuorum { .. }
                | RemovalError::FilesIncomplete(_) => true,
                RemovalError::Rejected(rejection) => *rejection == MetaRejection::AnotherRemoval,
                RemovalError::Unavailable(_) => false,
            };
            if !may_pass || Instant::now() >= deadline {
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
        // The meta group itself refuses an unknown node, and the last one.
        if meta.nodes.contains_key(&node) && meta.nodes.len() > 1 {
            let staying: BTreeSet<NodeId> = meta.nodes.keys().copied().collect();
            let (led, reports) = tokio::join!(self.ask_leaders(&staying), self.ask_reports());
            let led = led.into_iter().flat_map(|(_, led)| led);
            let led = led.map(|led| (led.group, led)).collect();
            check_dispensable(node, &staying, &meta, &led, &reports)?;
            self.check_files(node, &meta).await?;
        }
        let command = MetaCommand::Remove { node, after };
        match self.propose_meta(command).await {
            Ok(MetaOutcome::Rejected(rejection)) => Err(RemovalError::Rejected(rejection)),
            Ok(_) => Ok(()),
            Err(unavailable) => Err(RemovalError::Unavailable(unavailable)),
        }
    }

    /// The bytes of files are not in the log. A node that is down has nothing to give, and holds up nothing.
    async fn check_files(&self, node: NodeId, meta: &MetaState) -> Result<(), RemovalError> {
        for (id, unit) in meta.units.iter().filter(|_| self.reaches(node)) {
            let partitions = (0..).map(PartitionId).zip(&unit.placement);
            let replicas =
                partitions.flat_map(|(id, nodes)| nodes.iter().map(move |node| (id, *node)));
            let staying = replicas
                .filter(|(_, other)| *other != node && self.reaches(*other))
                .collect();
            let service = self.unit(*id).and_then(|unit| unit.service());
            if let Some(service) = service
                && let Some(reason) = service.describe_incomplete(staying).await
            {
                return Err(RemovalError::FilesIncomplete(reason));
            }
        }
        Ok(())
    }

    /// The nodes' reports on the groups that they lead; empty for a node that does not answer.
    pub(crate) async fn ask_leaders(&self, nodes: &BTreeSet<NodeId>) -> Vec<(NodeId, Vec<Led>)> {
        let ask = async |node: &NodeId| (*node, self.ask_leader(*node).await);
        join_all(nodes.iter().map(ask)).await
    }

    async fn ask_leader(&self, node: NodeId) -> Vec<Led> {
        if node == self.me {
            return self.led().await;
        }
        let call = self
            .network
            .call(node, message_kinds::LED, Bytes::new(), ASK_DEADLINE);
        let answer = call.await.ok();
        let decoded = answer.and_then(|bytes| codec::decode::<Vec<Led>>(VERSION, &bytes).ok());
        decoded.map(|(_, led)| led).unwrap_or_default()
    }

    /// The groups that this node leads, confirmed by a majority of each.
    async fn led(&self) -> Vec<Led> {
        let asked = self.groups().into_iter().map(|group| async move {
            let confirmed = timeout(CONFIRMATION_TIMEOUT, group.read_barrier()).await;
            matches!(confirmed, Ok(Ok(()))).then(|| self.describe(&group))
        });
        join_all(asked).await.into_iter().flatten().collect()
    }

    fn describe(&self, group: &Group) -> Led {
        let (newest, committed) = {
            let metrics = group.raft.server_metrics();
            let metrics = metrics.borrow_watched();
            let newest = metrics.membership_config.membership().clone();
            let committed = metrics.committed_membership_config.membership().clone();
            (newest, committed)
        };
        // Until the newest is committed, another leader may go back to the one before.
        let sets = [newest.get_joint_config(), committed.get_joint_config()];
        let voters: Vec<BTreeSet<NodeId>> = sets
            .into_iter()
            .flatten()
            .map(|set| set.iter().copied().map(NodeId).collect())
            .collect();
        let reached = voters.iter().flatten().copied();
        let reached = reached.filter(|node| membership::has_log(self, group, *node));
        Led {
            group: group.id.0,
            reached: reached.collect(),
            voters,
        }
    }
}

/// Answers [`message_kinds::LED`].
pub(crate) async fn answer_led(shared: &Shared) -> Bytes {
    codec::encode(VERSION, &shared.led().await).into()
}

/// Whether every group can do without `node`. `staying` are the nodes of the roster.
pub(crate) fn check_dispensable(
    node: NodeId,
    staying: &BTreeSet<NodeId>,
    meta: &MetaState,
    led: &BTreeMap<u32, Led>,
    reports: &Reports,
) -> Result<(), RemovalError> {
    for group in std::iter::once(META_GROUP).chain(meta.partition_groups()) {
        let Some(led) = led.get(&group.0) else {
            check_leaderless(node, group, meta, reports)?;
            continue;
        };
        let others: BTreeSet<NodeId> = led
            .reached
            .iter()
            .copied()
            .filter(|other| *other != node && staying.contains(other))
            .collect();
        let lost = led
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

/// A group without a leader can do without a node that neither has nor is to have a replica of it, as far as its
/// running replicas know.
fn check_leaderless(
    node: NodeId,
    group: GroupId,
    meta: &MetaState,
    reports: &Reports,
) -> Result<(), RemovalError> {
    let no_leader = || RemovalError::NoLeader(meta.group_name(group));
    let (unit, partition) = partition_of_group(group).ok_or_else(no_leader)?;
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
        .find(|loss| (loss.unit, loss.partition) == (unit, partition));
    let is_known = reports.best(group).is_some() || (loss.is_some() && !reports.0.is_empty());
    if is_known
        && !meta.members(unit, partition).contains(&node)
        && !reports.replicas(group).any(is_involved)
    {
        return Ok(());
    }
    Err(
        match loss.filter(|loss| !reports.0.is_empty() && !loss.down.is_empty()) {
            Some(loss) => RemovalError::NoQuorum {
                group: meta.group_name(group),
                hub: meta.hub_label(unit),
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
    use crate::ids::{FIRST_UNIT, partition_group};
    use crate::meta::samples::with_hubs;

    /// No node has answered with a report.
    fn check_dispensable(
        node: NodeId,
        staying: &BTreeSet<NodeId>,
        meta: &MetaState,
        led: &BTreeMap<u32, Led>,
    ) -> Result<(), RemovalError> {
        super::check_dispensable(node, staying, meta, led, &Reports::default())
    }

    fn nodes<const N: usize>(ids: [u64; N]) -> BTreeSet<NodeId> {
        ids.into_iter().map(NodeId).collect()
    }

    /// The meta group and one partition, both with these voters.
    fn led(voters: &[BTreeSet<NodeId>], reached: BTreeSet<NodeId>) -> BTreeMap<u32, Led> {
        let groups = [META_GROUP, partition_group(FIRST_UNIT, PartitionId(0))];
        let of = |group: u32| Led {
            group,
            voters: voters.to_vec(),
            reached: reached.clone(),
        };
        groups.map(|group| (group.0, of(group.0))).into()
    }

    #[test]
    fn one_of_three_may_go_whether_it_is_there_or_not() {
        let staying = nodes([1, 2, 3]);
        let all = led(&[nodes([1, 2, 3])], nodes([1, 2, 3]));
        assert_eq!(
            check_dispensable(NodeId(3), &staying, &with_hubs(&[1]), &all),
            Ok(())
        );
        let without = led(&[nodes([1, 2, 3])], nodes([1, 2]));
        assert_eq!(
            check_dispensable(NodeId(3), &staying, &with_hubs(&[1]), &without),
            Ok(())
        );
    }

    #[test]
    fn nobody_goes_whose_group_still_counts_on_who_went_before() {
        // Node 1 was removed, and its replica has not moved to node 3 yet.
        let staying = nodes([2, 3, 4]);
        let group = led(&[nodes([1, 2, 4])], nodes([2, 4]));
        let refused = check_dispensable(NodeId(4), &staying, &with_hubs(&[1]), &group).unwrap_err();
        assert_eq!(
            refused.to_string(),
            "without node 4 the meta group would have no majority: its voters are 1, 2, 4, of which \
             2 would be left; wait until it has moved, or bring a node back"
        );
        assert_eq!(
            check_dispensable(NodeId(3), &staying, &with_hubs(&[1]), &group),
            Ok(())
        );
    }

    #[test]
    fn nobody_goes_who_is_needed_because_another_one_is_down() {
        let staying = nodes([1, 2, 3]);
        let group = led(&[nodes([1, 2, 3])], nodes([1, 2]));
        assert!(check_dispensable(NodeId(2), &staying, &with_hubs(&[1]), &group).is_err());
    }

    #[test]
    fn while_voters_change_both_sets_must_do_without_it() {
        let staying = nodes([2, 3, 4, 5]);
        let change = [nodes([1, 2, 3]), nodes([2, 3, 4])];
        let group = led(&change, nodes([2, 3, 4]));
        assert_eq!(
            check_dispensable(NodeId(4), &staying, &with_hubs(&[1]), &group),
            Ok(())
        );
        assert!(check_dispensable(NodeId(3), &staying, &with_hubs(&[1]), &group).is_err());
    }

    #[test]
    fn a_group_that_nobody_leads_lets_nobody_go() {
        let staying = nodes([1, 2, 3]);
        let group = led(&[nodes([1, 2, 3])], nodes([1, 2, 3]));
        let refused = check_dispensable(NodeId(3), &staying, &with_hubs(&[2]), &group);
        assert_eq!(refused, Err(RemovalError::NoLeader("partition 1".into())));
        let refused = check_dispensable(NodeId(3), &staying, &with_hubs(&[1, 1]), &group);
        let name = "partition 0 of hub1.local".into();
        assert_eq!(refused, Err(RemovalError::NoLeader(name)));
    }
}
