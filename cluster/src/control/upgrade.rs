//! Finishes an upgrade, which enables the features of the new release.
//!
//! ```text
//!  all nodes run the old release   level 10
//!  one after the other is replaced level 10, and each may roll back
//!  `roost cluster upgrade`         every node is up and supports level 11? ─► level 11, and none may roll back
//! ```

use std::collections::BTreeSet;

use roost_model::{Level, NodeId};
use tokio::time::Instant;

use crate::control::propose::{APPLY_TIMEOUT, MetaUnavailable};
use crate::meta::{MetaCommand, MetaOutcome, MetaRejection, MetaState};
use crate::shared::{Cluster, Shared};

/// Why the cluster's level could not be raised.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UpgradeError {
    /// These nodes run an older release.
    #[error("{} an older release: upgrade {} first", nodes_with_verb(.0, "runs", "run"), pronoun(.0))]
    Older(BTreeSet<NodeId>),
    /// These nodes are unreachable, so their release is not known.
    #[error(
        "{} be reached, so it is unknown which release {}: bring {} back, or remove {}",
        nodes_with_verb(.0, "cannot", "cannot"), if .0.len() == 1 { "it runs" } else { "they run" }, pronoun(.0), pronoun(.0)
    )]
    Away(BTreeSet<NodeId>),
    /// The meta group refused.
    #[error(transparent)]
    Rejected(MetaRejection),
    /// The meta group did not answer.
    #[error(transparent)]
    Unavailable(MetaUnavailable),
}

// === impl Cluster ===

impl Cluster {
    /// Raises the cluster to this release's highest level if every node supports it, and returns the resulting level.
    /// No node can roll back afterwards.
    ///
    /// # Errors
    /// [`UpgradeError`]; the level is unchanged, except that the outcome is unknown if the meta group did not respond.
    pub async fn finish_upgrade(&self) -> Result<Level, UpgradeError> {
        self.shared().finish_upgrade().await
    }
}

// === impl Shared ===

impl Shared {
    pub(crate) async fn finish_upgrade(&self) -> Result<Level, UpgradeError> {
        let meta = self.meta_state();
        let level = self.config.newest_level;
        if meta.level >= level {
            return Ok(meta.level);
        }
        let level_of = |node| {
            if node == self.me {
                Some(level)
            } else {
                self.network.newest_level(node)
            }
        };
        let mut asked = require_level(&meta, level, level_of)?;
        if asked.iter().any(|node| level_of(*node).is_none()) {
            // Only an up-to-date meta state proves that the node has never started.
            let caught_up = self.catch_up_on_meta(Instant::now() + APPLY_TIMEOUT).await;
            let reason = "no quorum has confirmed which nodes have started";
            caught_up.ok_or_else(|| UpgradeError::Unavailable(MetaUnavailable(reason.into())))?;
            asked = require_level(&self.meta_state(), level, level_of)?;
        }
        match self.propose_meta(MetaCommand::Raise { level, asked }).await {
            Ok(MetaOutcome::Rejected(rejection)) => Err(UpgradeError::Rejected(rejection)),
            Ok(_) => {
                tracing::info!(%level, "the upgrade is finished; nodes can no longer be rolled back");
                Ok(level)
            }
            Err(unavailable) => Err(UpgradeError::Unavailable(unavailable)),
        }
    }
}

/// Returns all members if every node supports `level`. Ignores unreachable nodes that have never started: they are
/// refused later if they run an older release.
fn require_level(
    meta: &MetaState,
    level: Level,
    level_of: impl Fn(NodeId) -> Option<Level>,
) -> Result<BTreeSet<NodeId>, UpgradeError> {
    let mut older = BTreeSet::new();
    let mut unreachable = BTreeSet::new();
    for (node, record) in &meta.nodes {
        match level_of(*node) {
            Some(newest) if newest < level => drop(older.insert(*node)),
            None if record.has_started() => drop(unreachable.insert(*node)),
            _ => {}
        }
    }
    if !older.is_empty() {
        return Err(UpgradeError::Older(older));
    }
    if !unreachable.is_empty() {
        return Err(UpgradeError::Away(unreachable));
    }
    Ok(meta.nodes.keys().copied().collect())
}

/// Formats `node 2 runs` or `nodes 2, 3 run`.
fn nodes_with_verb(nodes: &BTreeSet<NodeId>, one: &str, several: &str) -> String {
    let ids: Vec<String> = nodes.iter().map(NodeId::to_string).collect();
    match ids.as_slice() {
        [id] => format!("node {id} {one}"),
        ids => format!("nodes {} {several}", ids.join(", ")),
    }
}

fn pronoun(nodes: &BTreeSet<NodeId>) -> &'static str {
    if nodes.len() == 1 { "it" } else { "them" }
}

#[cfg(test)]
mod tests {
    use roost_model::{Incarnation, Timestamp};

    use super::*;
    use crate::meta::NodeRecord;
    use crate::meta::start::Start;

    /// Nodes 1 to 3 have been started, node 4 has only joined.
    fn meta() -> MetaState {
        let record = |starts| NodeRecord {
            address: String::new(),
            start: Start {
                incarnation: Incarnation(starts),
                ..Start::default()
            },
            announced_at: Timestamp(0),
        };
        let nodes = [(1, 1), (2, 5), (3, 1), (4, 0)];
        MetaState {
            nodes: nodes
                .map(|(id, starts)| (NodeId(id), record(starts)))
                .into(),
            ..MetaState::default()
        }
    }

    fn check(levels: [Option<u8>; 4]) -> Result<BTreeSet<NodeId>, String> {
        let level_of = |node: NodeId| levels[node.get() as usize - 1].map(Level);
        require_level(&meta(), Level::NEWEST, level_of).map_err(|error| error.to_string())
    }

    #[test]
    fn an_upgrade_needs_every_started_node_to_support_the_level() {
        let all = [1, 2, 3, 4].map(NodeId).into();
        assert_eq!(check([Some(11), Some(11), Some(12), None]), Ok(all));
        assert_eq!(
            check([Some(11), Some(10), Some(11), None]).unwrap_err(),
            "node 2 runs an older release: upgrade it first"
        );
        assert_eq!(
            check([Some(11), Some(10), None, Some(10)]).unwrap_err(),
            "nodes 2, 4 run an older release: upgrade them first"
        );
        assert_eq!(
            check([Some(11), Some(11), None, None]).unwrap_err(),
            "node 3 cannot be reached, so it is unknown which release it runs: bring it back, or remove it"
        );
    }
}
