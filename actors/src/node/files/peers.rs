//! Connects this node's file store to those of other nodes, over the connection reserved for bulk transfers.

use std::io;

use futures::future::BoxFuture;
use roost_cluster::Hub;
use roost_cluster::rpc::{Lane, Stream, StreamSender};
use roost_files::{Peers, Pipe, Replicas};
use roost_model::{NodeId, PartitionId};

use crate::wire::stream::StreamPurpose;

pub(super) struct HubPeers(pub(super) Hub);

impl Peers for HubPeers {
    fn me(&self) -> NodeId {
        self.0.cluster().me()
    }

    fn may_use_reserve(&self) -> bool {
        self.0.may_replay_into_reserve()
    }

    fn pace_repair(&self, bytes: usize) -> BoxFuture<'_, ()> {
        Box::pin(self.0.cluster().budget().spend_on_repair(bytes))
    }

    /// Uses the placement as the voters, because it lists the nodes that will keep the partition. A removed node keeps
    /// its files until those nodes have them, so every reachable node is a possible source.
    fn replicas(&self, partition: PartitionId) -> Replicas {
        let cluster = self.0.cluster();
        let meta = cluster.meta_state();
        let placed = meta.replicas(self.0.id(), partition).to_vec();
        let is_reachable = |node: &NodeId| *node == cluster.me() || cluster.network().is_up(*node);
        let others = meta.nodes.keys().copied();
        let others = others.filter(|node| !placed.contains(node) && is_reachable(node));
        Replicas {
            all: placed.iter().copied().chain(others).collect(),
            voters: vec![placed],
        }
    }

    fn open(&self, node: NodeId) -> BoxFuture<'static, io::Result<Pipe>> {
        let hub = self.0.clone();
        Box::pin(async move {
            let header = StreamPurpose::Files.header(PartitionId(0));
            let stream = hub.open_on(node, Lane::Bulk, header).await;
            stream.map(pipe).map_err(io::Error::other)
        })
    }
}

pub(super) fn pipe(stream: Stream) -> Pipe {
    let (sender, mut receiver) = stream.split();
    let sender = futures::sink::unfold(sender, |mut sender: StreamSender, message| async move {
        let sent = sender.send(message).await;
        sent.map(|()| sender).map_err(io::Error::other)
    });
    let receiver = futures::stream::poll_fn(move |cx| {
        let polled = receiver.poll_recv(cx);
        polled.map(|message| message.map_err(io::Error::other).transpose())
    });
    Pipe::new(sender, receiver)
}
