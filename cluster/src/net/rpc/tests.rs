//! The RPC multiplexer end to end, on both transports.

mod calls;
mod hostile;
mod links;
mod releases;
mod streams;
mod tls;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use roost_model::{Incarnation, NodeId};
use tokio::sync::mpsc;

use super::{Acceptor, Network, NetworkOptions, Responder, Stream};
use crate::net::transport::Transport;
use crate::net::transport::memory::MemoryNetwork;

pub(crate) const A: NodeId = NodeId(1);
pub(crate) const B: NodeId = NodeId(2);
/// Long enough for a busy machine.
const TEST_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) struct Call {
    from: NodeId,
    kind: u8,
    pub(crate) payload: Bytes,
    pub(crate) reply: Responder,
}

struct Opened {
    from: NodeId,
    kind: u8,
    header: Bytes,
    stream: Stream,
}

/// Forwards all calls and streams to the test.
struct Recorder {
    calls: mpsc::Sender<Call>,
    streams: mpsc::Sender<Opened>,
}

impl Acceptor for Recorder {
    fn on_call(&self, from: NodeId, kind: u8, payload: Bytes, reply: Responder) {
        assert!(kind != PANIC, "deliberate panic");
        let _ = self.calls.try_send(Call {
            from,
            kind,
            payload,
            reply,
        });
    }

    fn on_stream(&self, from: NodeId, kind: u8, header: Bytes, stream: Stream) {
        let _ = self.streams.try_send(Opened {
            from,
            kind,
            header,
            stream,
        });
    }
}

/// A call of this kind makes the acceptor panic.
const PANIC: u8 = 66;

pub(crate) struct Node {
    pub(crate) network: Network,
    calls: mpsc::Receiver<Call>,
    streams: mpsc::Receiver<Opened>,
}

impl Node {
    fn start(me: NodeId, transport: Arc<dyn Transport>, options: NetworkOptions) -> Node {
        let (call_sender, calls) = mpsc::channel(100_000);
        let (stream_sender, streams) = mpsc::channel(100_000);
        let recorder = Recorder {
            calls: call_sender,
            streams: stream_sender,
        };
        let network = Network::start(me, transport, Arc::new(recorder), options);
        Node {
            network,
            calls,
            streams,
        }
    }

    /// Responds to every call with its own payload from now on.
    fn echo(self) -> Network {
        let Node {
            network,
            mut calls,
            streams,
        } = self;
        tokio::spawn(async move {
            let _streams = streams;
            while let Some(call) = calls.recv().await {
                call.reply.send(Ok(call.payload));
            }
        });
        network
    }

    pub(crate) async fn next_call(&mut self) -> Call {
        with_timeout(self.calls.recv()).await.unwrap()
    }

    async fn next_stream(&mut self) -> Opened {
        with_timeout(self.streams.recv()).await.unwrap()
    }
}

pub(crate) fn options() -> NetworkOptions {
    NetworkOptions {
        incarnation: Incarnation(1),
        seed: Some(7),
        ..NetworkOptions::default()
    }
}

/// Options under which silence never ends a link, so that only a broken connection can.
fn options_without_silence_timeout() -> NetworkOptions {
    NetworkOptions {
        dead_after: Duration::from_secs(3600),
        ..options()
    }
}

fn address(node: NodeId) -> String {
    format!("memory-{node}")
}

fn memory_node(net: &MemoryNetwork, me: NodeId, options: NetworkOptions) -> Node {
    Node::start(me, Arc::new(net.bind(me, address(me))), options)
}

/// Makes one node dial another and waits until the link is up.
async fn connect(from: &Network, to: NodeId, address: String) {
    from.set_peers(BTreeMap::from([(to, vec![address])]));
    wait_until_up(from, to).await;
}

async fn wait_until_up(network: &Network, node: NodeId) {
    let mut links = network.links();
    with_timeout(links.wait_for(|up| up.contains_key(&node)))
        .await
        .unwrap();
}

async fn wait_until_down(network: &Network, node: NodeId) {
    let mut links = network.links();
    with_timeout(links.wait_for(|up| !up.contains_key(&node)))
        .await
        .unwrap();
}

/// Two nodes in memory; the first one has dialed the second.
pub(crate) async fn pair(
    options_a: NetworkOptions,
    options_b: NetworkOptions,
) -> (MemoryNetwork, Node, Node) {
    let net = MemoryNetwork::new();
    let b = memory_node(&net, B, options_b);
    let a = memory_node(&net, A, options_a);
    connect(&a.network, B, address(B)).await;
    (net, a, b)
}

async fn with_timeout<F: Future>(future: F) -> F::Output {
    tokio::time::timeout(TEST_TIMEOUT, future)
        .await
        .expect("took too long")
}
