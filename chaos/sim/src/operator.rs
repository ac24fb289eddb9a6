//! An operator's commands at one node: add a node, remove one, finish the upgrade, move a hub and its address.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use roost_cluster::{FIRST_HUB, MetaCommand, MetaRejection, MetaState, RemovalError, UpgradeError};
use roost_model::{ErrorCode, Level, NodeId};

use super::history::{Call, History, Outcome, Value};
use super::lan::{ADDRESS, SimLan};
use super::node::SimNode;
use super::plan::{self, NODES};
use super::random::Random;

/// A new node has this much time to get replicas before another one is removed.
const REMOVAL_DELAY: Duration = Duration::from_secs(2);
/// The delay between attempts to finish an upgrade.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Adds a node, unless that was done before.
pub(super) fn join(at: &SimNode, new: NodeId) {
    let Some(services) = at.services() else {
        return;
    };
    let cluster = services.system.cluster().clone();
    let address = plan::address(new.get()).to_string();
    let command = MetaCommand::Join { node: new, address };
    // A repeated command is refused, which counts as success because the node has already joined.
    at.spawn(async move { while cluster.propose_meta(command.clone()).await.is_err() {} });
}

/// Removes a node as soon as there are enough other nodes, retrying until the cluster allows the removal.
pub(super) fn leave(at: &SimNode, old: NodeId) {
    let Some(services) = at.services() else {
        return;
    };
    let cluster = services.system.cluster().clone();
    at.spawn(async move {
        let can_remove =
            |meta: &Arc<MetaState>| meta.retired.contains(&old) || meta.nodes.len() as u64 > NODES;
        // The wait fails only when the node stops, which also ends this task.
        let _ = cluster.meta().wait_for(can_remove).await;
        tokio::time::sleep(REMOVAL_DELAY).await;
        let already_removed = RemovalError::Rejected(MetaRejection::UnknownNode(old));
        loop {
            match cluster.remove_node(old).await {
                Ok(()) => return,
                Err(error) if error == already_removed => return,
                Err(_) => {}
            }
        }
    });
}

/// Finishes the upgrade as soon as every node runs the new release, retrying until then. A node of the previous
/// release cannot raise the cluster to a level that it does not know.
pub(super) fn finish_upgrade(at: &SimNode, history: &History) {
    let Some(services) = at.services().filter(|_| at.level() == Level::NEWEST) else {
        return;
    };
    let cluster = services.system.cluster().clone();
    let node = at.id();
    let history = history.clone();
    at.spawn(async move {
        // Wait first: a cluster formed only of nodes with the new release raises its level (format version) by itself.
        tokio::time::sleep(RETRY_INTERVAL).await;
        while cluster.meta().borrow().level < Level::NEWEST {
            let open = history.begin(node, Call::FinishUpgrade);
            open.end(match cluster.finish_upgrade().await {
                Ok(_) => Outcome::Done(Value::Nothing),
                Err(UpgradeError::Unavailable(_)) => Outcome::Unknown,
                Err(_) => Outcome::Refused(ErrorCode::PreconditionFailed),
            });
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    });
}

/// Lets the process hold the first hub's address. While `is_wanted`, moves that address and the hub at random, and
/// aborts some moves. Most of these commands are refused, because operators at all nodes race.
pub(super) fn keep_moving(
    at: &SimNode,
    lan: &SimLan,
    is_wanted: Arc<AtomicBool>,
    mut random: Random,
) {
    let Some(services) = at.services() else {
        return;
    };
    let cluster = services.system.cluster().clone();
    let daemon = lan.daemon(at);
    at.spawn(async move {
        cluster.hold_addresses(daemon);
        while is_wanted.load(Ordering::Relaxed) {
            let meta = cluster.meta().borrow().clone();
            let mut nodes: Vec<NodeId> = meta.nodes.keys().copied().collect();
            while nodes.len() as u64 > NODES {
                nodes.remove(random.between(0, nodes.len() as u64 - 1) as usize);
            }
            let _ = match random.between(0, 9) {
                _ if meta.addresses.is_empty() => cluster.add_address(FIRST_HUB, ADDRESS).await,
                0..4 => cluster.move_address(FIRST_HUB, ADDRESS, None).await,
                4..8 => {
                    cluster
                        .begin_move(FIRST_HUB, nodes.into_iter().collect(), 1 << 20)
                        .await
                }
                _ => cluster.abort_move(FIRST_HUB).await,
            };
            tokio::time::sleep(Duration::from_millis(random.between(100, 3_000))).await;
        }
    });
}
