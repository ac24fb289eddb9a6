//! An operator's commands at one node: add a node, remove one, finish the upgrade.

use std::sync::Arc;
use std::time::Duration;

use roost_cluster::{MetaCommand, MetaRejection, MetaState, RemovalError, UpgradeError};
use roost_model::{ErrorCode, Level, NodeId};

use super::history::{Call, History, Outcome, Value};
use super::node::SimNode;
use super::plan;
use super::world::NODES;

/// A new node has this much time to get replicas before another one is removed.
const OVERLAP: Duration = Duration::from_secs(2);
/// Between two attempts to finish an upgrade.
const PATIENCE: Duration = Duration::from_secs(1);

/// Adds a node, unless that was done before.
pub(super) fn join(at: &SimNode, new: NodeId) {
    let Some(services) = at.services() else {
        return;
    };
    let cluster = services.system.cluster().clone();
    let address = plan::address(new.get()).to_string();
    let enter = MetaCommand::Join { node: new, address };
    // A command that is repeated is refused, which is as good as done.
    at.spawn(async move { while cluster.propose_meta(enter.clone()).await.is_err() {} });
}

/// Removes a node as soon as there are enough others, and they can do without it.
pub(super) fn leave(at: &SimNode, old: NodeId) {
    let Some(services) = at.services() else {
        return;
    };
    let cluster = services.system.cluster().clone();
    at.spawn(async move {
        let may_go =
            |meta: &Arc<MetaState>| meta.retired.contains(&old) || meta.nodes.len() as u64 > NODES;
        // Ends with the node, and so does this.
        let _ = cluster.meta().wait_for(may_go).await;
        tokio::time::sleep(OVERLAP).await;
        let gone = RemovalError::Rejected(MetaRejection::UnknownNode(old));
        loop {
            match cluster.remove_node(old).await {
                Ok(()) => return,
                Err(error) if error == gone => return,
                Err(_) => {}
            }
        }
    });
}

/// Finishes the upgrade as soon as every node runs the new release; asks again and again. A node of the release before
/// has no command for that.
pub(super) fn finish_upgrade(at: &SimNode, history: &History) {
    let Some(services) = at.services().filter(|_| at.level() == Level::NEWEST) else {
        return;
    };
    let cluster = services.system.cluster().clone();
    let (node, history) = (at.id(), history.clone());
    at.spawn(async move {
        // A cluster that is formed of new nodes raises its level by itself.
        tokio::time::sleep(PATIENCE).await;
        while cluster.meta().borrow().level < Level::NEWEST {
            let open = history.begin(node, Call::FinishUpgrade);
            open.end(match cluster.finish_upgrade().await {
                Ok(_) => Outcome::Done(Value::Nothing),
                Err(UpgradeError::Unavailable(_)) => Outcome::Unknown,
                Err(_) => Outcome::Refused(ErrorCode::PreconditionFailed),
            });
            tokio::time::sleep(PATIENCE).await;
        }
    });
}
