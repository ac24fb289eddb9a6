//! Asks each node for its release, its disk space and the state of its replicas. Unlike a leader's report, this works
//! in a group that has lost its quorum.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bincode::{Decode, Encode};
use futures::future::join_all;
use openraft::async_runtime::watch::WatchReceiver as _;
use roost_engine::GroupId;
use roost_model::NodeId;
use roost_partition::Position;

use crate::net::message_kinds;
use crate::net::peer_call::{self, PeerCall};
use crate::net::refusal::{STOPPED, refused};
use crate::net::rpc::Refused;
use crate::replica::group::Group;
use crate::replica::raft::encoding::position;
use crate::shared::Shared;

#[derive(Debug, Encode, Decode)]
pub(crate) struct ReportRequest;

impl PeerCall for ReportRequest {
    const KIND: u8 = message_kinds::REPORT;
    const TIMEOUT: Duration = Duration::from_secs(2);
    type Response = NodeReport;
}

/// One node's report. Sizes are floats because their fixed-length encoding keeps the simulation deterministic.
#[derive(Debug, Default, Encode, Decode)]
pub(crate) struct NodeReport {
    pub(crate) release: String,
    pub(crate) free_bytes: f64,
    pub(crate) disk_bytes: f64,
    /// The peers to which it has a link.
    pub(crate) reaches: BTreeSet<NodeId>,
    /// The node's replicas, by group.
    pub(crate) replicas: BTreeMap<u32, ReplicaReport>,
}

#[derive(Debug, Default, Encode, Decode)]
pub(crate) struct ReplicaReport {
    /// The last entry of its log, committed or not.
    pub(crate) last: Option<Position>,
    /// The sets of voters of its newest membership.
    pub(crate) voters: Vec<BTreeSet<u64>>,
    /// Whether the replica is a voter and still has every entry that it ever acknowledged.
    pub(crate) is_complete: bool,
    /// The peers whose logs contradict its own.
    pub(crate) contradicted_by: Vec<NodeId>,
    /// The nodes grouped by checksum, if this replica leads and a scrub (a comparison of the replicas) found a
    /// mismatch.
    pub(crate) difference: Vec<Vec<NodeId>>,
}

/// The reports of the nodes that have answered.
#[derive(Debug, Default)]
pub(crate) struct Reports(pub(crate) BTreeMap<NodeId, NodeReport>);

impl Reports {
    /// The replicas of a group.
    pub(crate) fn replicas(
        &self,
        group: GroupId,
    ) -> impl Iterator<Item = (NodeId, &ReplicaReport)> {
        let all = self.0.iter();
        all.filter_map(move |(node, report)| Some((*node, report.replicas.get(&group.0)?)))
    }

    /// The replica that Raft would elect: it has everything that any of the others has committed.
    pub(crate) fn best(&self, group: GroupId) -> Option<(NodeId, &ReplicaReport)> {
        let initialized = self
            .replicas(group)
            .filter(|(_, replica)| replica.last.is_some());
        initialized.max_by_key(|(_, replica)| (replica.last, replica.is_complete))
    }

    /// Returns the nodes that responded, and the nodes that they are connected to.
    pub(crate) fn running(&self) -> BTreeSet<NodeId> {
        let reached = self.0.values().flat_map(|report| &report.reaches);
        self.0.keys().chain(reached).copied().collect()
    }
}

impl Shared {
    /// Collects a report from each node, except those that are down.
    pub(crate) async fn query_reports(&self) -> Reports {
        let nodes = Vec::from_iter(self.meta_state().nodes.keys().copied());
        let responses = join_all(nodes.iter().map(|node| self.query_report(*node))).await;
        let by_node = nodes.into_iter().zip(responses);
        Reports(
            by_node
                .filter_map(|(node, report)| Some((node, report?)))
                .collect(),
        )
    }

    async fn query_report(&self, node: NodeId) -> Option<NodeReport> {
        if node == self.me {
            handle_request(self, ReportRequest).await.ok()
        } else {
            peer_call::call_peer(&self.network, node, &ReportRequest)
                .await
                .ok()
        }
    }
}

pub(crate) async fn handle_request(
    shared: &Shared,
    _: ReportRequest,
) -> Result<NodeReport, Refused> {
    let groups = shared.groups();
    let mut replicas = BTreeMap::from_iter(
        groups
            .iter()
            .map(|group| (group.id.0, describe(shared.me, group))),
    );
    for partition in shared.partitions() {
        if let Some(replica) = replicas.get_mut(&partition.inner.group.id.0) {
            replica.difference = partition.inner.scrub.lock().difference.clone();
        }
    }
    let log = &shared.storage.log;
    let failed = |error| refused(STOPPED, error);
    Ok(NodeReport {
        release: env!("CARGO_PKG_VERSION").to_owned(),
        free_bytes: log.free_bytes().map_err(failed)? as f64,
        disk_bytes: log.disk_bytes().map_err(failed)? as f64,
        reaches: shared.network.links().borrow().keys().copied().collect(),
        replicas,
    })
}

fn describe(me: NodeId, group: &Group) -> ReplicaReport {
    let newest = group
        .raft
        .server_metrics()
        .borrow_watched()
        .membership_config
        .clone();
    let last = group.raft.data_metrics().borrow_watched().last_log;
    ReplicaReport {
        last: last.as_ref().map(position),
        voters: newest.membership().get_joint_config().clone(),
        is_complete: group.is_complete() && group.voters().contains(&me),
        contradicted_by: group
            .guard
            .contradictions()
            .borrow()
            .keys()
            .copied()
            .collect(),
        difference: Vec::new(),
    }
}
