//! Raises a cluster to [`Level::FLOOR`] when a node starts.
//!
//! Nothing is rewritten. The level is raised through the meta group's log, and each entry of a partition carries the
//! level at which it was proposed, so replicas that stopped at different positions still apply it by the same rules.
//!
//! Unlike [finishing an upgrade](super::upgrade), this needs only a quorum, because a dead node cannot be removed from a
//! cluster that does not serve. If such a node returns with an old release, the handshake refuses it.

use std::sync::Arc;
use std::time::Duration;

use roost_model::Level;

use super::other_cluster::contact_members;
use crate::meta::{MetaCommand, MetaOutcome};
use crate::shared::Shared;

const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Returns when the cluster has reached the floor, or this node has met a peer that cannot.
pub(super) async fn raise(shared: &Shared) {
    // An earlier state may lack members, or a raise by another node.
    let mut states = shared.meta_state.clone();
    let _ = states.wait_for(|meta| shared.is_admitted(meta)).await;
    while shared.meta_state().level < Level::FLOOR {
        contact_members(shared).await;
        let meta = shared.meta_state();
        if meta.level >= Level::FLOOR || shared.network.old_peer().borrow().is_some() {
            return;
        }
        let command = MetaCommand::Raise {
            level: Level::FLOOR,
            asked: meta.nodes.keys().copied().collect(),
        };
        if shared.propose_meta(command).await == Ok(MetaOutcome::Done) {
            // In a new cluster, no node has started twice.
            if meta.nodes.values().any(|it| it.start.incarnation.0 > 1) {
                tracing::warn!(
                    from = %meta.level, to = %Level::FLOOR,
                    "raised the cluster's level; releases before 0.7 can no longer open its data, and the changelog's \
                     upgrade steps up to 0.7 now apply"
                );
            }
            return;
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

/// Ends this node if it meets a peer of a release below the floor while the cluster can still go back to that release.
pub(super) async fn exit_beside_old_release(shared: Arc<Shared>) {
    let mut peers = shared.network.old_peer();
    let peer = peers.wait_for(Option::is_some).await.map(|peer| *peer);
    if let Ok(Some(peer)) = peer
        && shared.meta_state().level < Level::FLOOR
    {
        shared.fail(format!(
            "node {peer} runs a release older than 0.7, which cannot run beside this one. Start this node's former \
             release again, and upgrade node by node to 0.7 first; or take a backup, stop all nodes, and start them \
             with this release. See docs/operations/upgrades.md"
        ));
    }
}
