//! The document of `GET /admin/problems`.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::standby::SiteRole;

/// The current problems of a hub.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct HubProblems {
    pub nodes: Vec<NodeHealth>,
    /// Sorted by severity, errors first.
    pub problems: Vec<Problem>,
    /// The role of the responding site. Only a primary serves clients.
    #[serde(default)]
    pub site_role: SiteRole,
}

/// The state of one node.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct NodeHealth {
    pub id: u64,
    pub state: NodeState,
}

/// A `slow` node is linked to the cluster, but has not reported in time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum NodeState {
    Up,
    Slow,
    Down,
}

/// One condition that needs attention.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Problem {
    pub kind: ProblemKind,
    pub severity: ProblemSeverity,
    /// The name of the node, endpoint, job, rule, limit or consumer group.
    pub subject: Option<String>,
    pub title: String,
    pub detail: Option<String>,
}

/// The component that a problem affects.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum ProblemKind {
    Partition,
    Node,
    Cluster,
    Endpoint,
    Job,
    Alarm,
    Refusals,
    Throttle,
    ConsumerGroup,
    Backup,
}

/// How urgent a problem is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum ProblemSeverity {
    Error,
    Warning,
}

impl HubProblems {
    /// Creates the document, sorting the problems.
    pub fn new(nodes: Vec<NodeHealth>, mut problems: Vec<Problem>) -> Self {
        problems.sort_by_key(|problem| (problem.severity, problem.kind));
        Self {
            nodes,
            problems,
            site_role: SiteRole::Primary,
        }
    }
}

impl NodeHealth {
    pub fn new(id: u64, state: NodeState) -> Self {
        Self { id, state }
    }
}

impl Problem {
    pub fn error(kind: ProblemKind, title: String) -> Self {
        Self {
            kind,
            severity: ProblemSeverity::Error,
            subject: None,
            title,
            detail: None,
        }
    }

    pub fn warning(kind: ProblemKind, title: String) -> Self {
        Self {
            severity: ProblemSeverity::Warning,
            ..Self::error(kind, title)
        }
    }

    #[must_use]
    pub fn with_subject(mut self, subject: impl ToString) -> Self {
        self.subject = Some(subject.to_string());
        self
    }

    #[must_use]
    pub fn with_detail(mut self, detail: impl Into<Option<String>>) -> Self {
        self.detail = detail.into();
        self
    }
}
