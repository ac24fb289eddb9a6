//! Adds a node to the cluster after checking that it is reachable.

use roost_model::NodeId;

use crate::control::propose::MetaUnavailable;
use crate::meta::{MetaCommand, MetaOutcome, MetaRejection};
use crate::shared::{Cluster, Shared};

/// Why a node could not join.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum JoinError {
    /// The node is unreachable at the address, or rejected the handshake.
    #[error(
        "node {node} does not answer at {address}: {reason}. Nothing has changed: start it first, and see its log"
    )]
    Absent {
        node: NodeId,
        address: String,
        reason: String,
    },
    /// The meta group refused.
    #[error(transparent)]
    Rejected(MetaRejection),
    /// The meta group did not answer.
    #[error(transparent)]
    Unavailable(MetaUnavailable),
}

// === impl Cluster ===

impl Cluster {
    /// Adds a running node. It must be reachable at `address`, because placing replicas on a node that is down could
    /// cost partitions their quorum.
    ///
    /// # Errors
    /// [`JoinError`]; unless the meta group did not answer, nothing has changed.
    pub async fn join_node(&self, node: NodeId, address: String) -> Result<(), JoinError> {
        let shared = self.shared();
        if shared.would_join_change_members(node, &address)
            && let Err(reason) = shared.network.meet(node, &address).await
        {
            return Err(JoinError::Absent {
                node,
                address,
                reason,
            });
        }
        shared.record_usage().await;
        match self.propose_meta(MetaCommand::Join { node, address }).await {
            Ok(MetaOutcome::Rejected(rejection)) => Err(JoinError::Rejected(rejection)),
            Ok(_) => Ok(()),
            Err(unavailable) => Err(JoinError::Unavailable(unavailable)),
        }
    }
}

// === impl Shared ===

impl Shared {
    /// Returns whether a join could change the member list. Previously used ids are rejected, and joining an existing
    /// member is a no-op.
    fn would_join_change_members(&self, node: NodeId, address: &str) -> bool {
        let meta = self.meta_state();
        let known = meta.nodes.get(&node);
        !meta.retired.contains(&node)
            && known.is_none_or(|known| !known.has_started() && known.address != address)
    }
}
