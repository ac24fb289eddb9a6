//! The connection of a link to a leader, which may be this node.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use roost_cluster::rpc::{StreamReceiver, StreamSender};
use roost_cluster::{Exceptions, PartitionHandle, ProposeError, Role};
use roost_model::{NodeId, PartitionId};
use roost_partition::AppendEvents;
use tokio::sync::{oneshot, watch};

use crate::node::Context;
use crate::wire::stream::StreamPurpose;
use crate::wire::telemetry::AppendResponse;

/// The pipe has ended; its unanswered frames must be resent through a new one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct PipeClosed;

/// Carries frames to the leader and responses back, both in order.
pub(super) enum Pipe {
    /// The leader is on this node, so frames go directly to its proposer.
    Local(Box<Local>),
    /// The leader is on another node.
    Remote {
        leader: NodeId,
        sender: StreamSender,
        receiver: StreamReceiver,
    },
}

pub(super) struct Local {
    node: NodeId,
    replica: PartitionHandle,
    term: u64,
    pending: VecDeque<oneshot::Receiver<Result<Exceptions, ProposeError>>>,
    role: watch::Receiver<Role>,
}

// === impl Pipe ===

impl Pipe {
    pub(super) async fn open(
        context: &Arc<Context>,
        partition: PartitionId,
        leader: NodeId,
    ) -> Option<Pipe> {
        if leader == context.cluster.me() {
            let (replica, term) = context.leader_replica(partition)?;
            let role = replica.role();
            let local = Local {
                node: leader,
                replica,
                term,
                pending: VecDeque::new(),
                role,
            };
            return Some(Pipe::Local(Box::new(local)));
        }
        let header = StreamPurpose::Append.header(partition);
        let stream = context.hub.open(leader, header).await.ok()?;
        let (sender, receiver) = stream.split();
        Some(Pipe::Remote {
            leader,
            sender,
            receiver,
        })
    }

    /// The node at the other end.
    pub(super) fn leader(&self) -> NodeId {
        match self {
            Pipe::Local(local) => local.node,
            Pipe::Remote { leader, .. } => *leader,
        }
    }

    /// Sends a frame of `count` records: `[count u32][records]`.
    pub(super) async fn send(&mut self, count: u32, frame: Bytes) -> Result<(), PipeClosed> {
        match self {
            Pipe::Remote { sender, .. } => sender.send(frame).await.map_err(|_| PipeClosed),
            Pipe::Local(local) => {
                let append = AppendEvents {
                    count,
                    records: frame.slice(4..),
                };

                let pending = local.replica.append(local.term, append).await;
                local.pending.push_back(pending.map_err(|_| PipeClosed)?);
                Ok(())
            }
        }
    }

    /// Waits for the response to the oldest unanswered frame. Cancel-safe.
    pub(super) async fn next(&mut self) -> Result<Exceptions, PipeClosed> {
        match self {
            Pipe::Remote { receiver, .. } => {
                let bytes = receiver
                    .recv()
                    .await
                    .map_err(|_| PipeClosed)?
                    .ok_or(PipeClosed)?;
                match AppendResponse::decode(bytes) {
                    Some(AppendResponse::Stored(exceptions)) => Ok(exceptions),
                    _ => Err(PipeClosed),
                }
            }
            Pipe::Local(local) => local.next().await,
        }
    }
}

// === impl Local ===

impl Local {
    async fn next(&mut self) -> Result<Exceptions, PipeClosed> {
        let Some(oldest) = self.pending.front_mut() else {
            // With nothing pending, the only possible event is the loss of leadership.
            let leader_role = Role::Leader { term: self.term };
            let _ = self.role.wait_for(|role| *role != leader_role).await;
            return Err(PipeClosed);
        };
        let response = oldest.await;
        self.pending.pop_front();
        response.map_err(|_| PipeClosed)?.map_err(|_| PipeClosed)
    }
}
