//! The problems and notes of the cluster's status.

use roost_admin::monitor::{Problem, ProblemKind};
use roost_model::NodeId;

use crate::ids::list_nodes;
use crate::slot::status::SlotStatus;

/// Something that an operator should know about the cluster.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Finding {
    #[error("node {0} is down")]
    NodeDown(u64),
    #[error("node {0} has joined and was never started")]
    NeverStarted(u64),
    #[error("node {0} does not report its health")]
    NoHealthReport(u64),
    #[error(
        "node {node} has withdrawn from the cluster, because {disk} hangs. The other nodes had a quorum: ask one of \
         them for the cluster's status"
    )]
    Withdrawn { node: NodeId, disk: String },
    #[error("the meta group has no leader: too many nodes are down")]
    NoMetaLeader,
    #[error("no leader: {partitions}")]
    NoLeader { partitions: String },
    #[error("replicas are being created: {partitions}")]
    CreatingReplicas { partitions: String },
    #[error("node {node} is behind: {partitions}")]
    Behind { node: NodeId, partitions: String },
    /// `sides` groups the nodes by checksum.
    #[error("the replicas of {group} differ {}", describe_sides(.sides))]
    ReplicasDiffer {
        group: String,
        sides: Vec<Vec<NodeId>>,
    },
    #[error(
        "the logs of {group} at nodes {node} and {peer} contradict each other: start its other replicas, so that a \
         majority decides"
    )]
    LogsContradict {
        group: String,
        node: NodeId,
        peer: NodeId,
    },
    #[error("{}", .slot.line(.hub))]
    BackupSlot { hub: String, slot: Box<SlotStatus> },
    /// The lag of a standby site that keeps up.
    #[error("{text}")]
    StandbyFollows { hub: String, text: String },
    /// A problem that another component has described.
    #[error("{1}")]
    Error(ProblemKind, String),
    /// A warning that is not yet a failure.
    #[error("{1}")]
    Note(ProblemKind, String),
}

impl From<Finding> for Problem {
    fn from(finding: Finding) -> Problem {
        let title = finding.to_string();
        match finding {
            Finding::NodeDown(id)
            | Finding::NeverStarted(id)
            | Finding::NoHealthReport(id)
            | Finding::Withdrawn {
                node: NodeId(id), ..
            }
            | Finding::Behind {
                node: NodeId(id), ..
            } => Problem::error(ProblemKind::Node, title).with_subject(id),
            Finding::NoMetaLeader => Problem::error(ProblemKind::Cluster, title),
            Finding::NoLeader { .. }
            | Finding::CreatingReplicas { .. }
            | Finding::ReplicasDiffer { .. }
            | Finding::LogsContradict { .. } => Problem::error(ProblemKind::Partition, title),
            Finding::BackupSlot { slot, .. } => match slot.lost {
                Some(_) => Problem::error(ProblemKind::Backup, title).with_subject(slot.name),
                None => Problem::warning(ProblemKind::Backup, title).with_subject(slot.name),
            },
            Finding::StandbyFollows { hub, .. } => {
                Problem::warning(ProblemKind::Cluster, title).with_subject(hub)
            }
            Finding::Error(kind, _) => Problem::error(kind, title),
            Finding::Note(kind, _) => Problem::warning(kind, title),
        }
    }
}

fn describe_sides(sides: &[Vec<NodeId>]) -> String {
    let mut sides = sides.to_vec();
    sides.sort_by_key(|side| std::cmp::Reverse(side.len()));
    let advice = match sides.as_slice() {
        [larger, smaller] if larger.len() > smaller.len() => {
            format!("replace {}", list_nodes(smaller.clone()))
        }
        _ => "no majority agrees".to_owned(),
    };
    let sides = Vec::from_iter(sides.into_iter().map(list_nodes)).join(" against ");
    format!("({sides}): {advice}")
}
