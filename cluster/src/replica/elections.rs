//! Logs each change of leader, at the node that takes over.

use std::sync::Arc;

use roost_model::NodeId;
use tokio::sync::watch;

use crate::meta::MetaState;
use crate::net::rpc::Network;
use crate::replica::group::{Group, Role};
use crate::replica::raft::server::RaftServer;
use crate::spawn::spawn_boxed;

/// Logs the elections that a replica wins, until it stops. A group's first leader is not logged.
pub(crate) fn log_wins(
    me: NodeId,
    group: &Group,
    server: RaftServer,
    network: Network,
    meta: watch::Receiver<Arc<MetaState>>,
) {
    let (id, mut role) = (group.id, group.role.clone());
    spawn_boxed(async move {
        let mut previous = None;
        while role.changed().await.is_ok() {
            let current = *role.borrow_and_update();
            if let (Role::Leader { term }, Some(previous)) = (current, previous) {
                let cause = if server.follows_transfer(id, term) {
                    "the previous leader has handed over"
                } else if previous == me {
                    "this node had lost its leadership, and no other took it"
                } else if network.is_up(previous) {
                    "the previous leader sent no heartbeat in time"
                } else {
                    "the previous leader is unreachable"
                };
                let meta = meta.borrow().clone();
                let name = meta.group_name(id);
                tracing::info!(term, %previous, cause, "now leading {name}");
            }
            previous = current.leader(me).or(previous);
        }
    });
}
