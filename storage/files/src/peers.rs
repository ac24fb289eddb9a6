//! The store's interface to the cluster: replica placement and connections to other nodes.

use std::collections::BTreeSet;
use std::pin::Pin;
use std::{fmt, io};

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{Sink, SinkExt, Stream, StreamExt};
use roost_model::{NodeId, PartitionId};

/// Maximum size of a message on a [`Pipe`].
pub const MAX_MESSAGE_BYTES: usize = 256 * 1024;

/// The nodes of one hub, as this node sees them now.
pub trait Peers: Send + Sync + 'static {
    /// Returns this node.
    fn me(&self) -> NodeId;

    /// The nodes that hold a partition.
    fn replicas(&self, partition: PartitionId) -> Replicas;

    /// Opens a pipe whose other end is handed to [`FileStore::serve`](crate::FileStore::serve) of the same hub on
    /// `node`. Never called for the local node. The store applies the timeout.
    fn open(&self, node: NodeId) -> BoxFuture<'static, io::Result<Pipe>>;

    /// Returns whether writes may use most of [`Options::min_free_bytes`](crate::Options::min_free_bytes) now.
    fn may_use_reserve(&self) -> bool {
        false
    }

    /// Throttles a repair after it has fetched the given number of bytes. By default it does not wait.
    fn pace_repair(&self, _bytes: usize) -> BoxFuture<'_, ()> {
        Box::pin(std::future::ready(()))
    }
}

/// The nodes that hold a partition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Replicas {
    /// A write needs a majority of each of these sets. There are two during a move. Without any, writes fail.
    pub voters: Vec<Vec<NodeId>>,
    /// The nodes that may hold data, for reads and repair. They are asked in this order, after the voters.
    pub all: Vec<NodeId>,
}

/// Ordered messages in both directions, with back-pressure.
///
/// Dropping a pipe must end the other side's receiver, with or without an error. Messages that are still in flight may
/// be lost then: the store drops a pipe only after the last response, or to abort.
pub struct Pipe {
    pub(crate) sender: Sender,
    pub(crate) receiver: Receiver,
}

/// The sending half of a [`Pipe`]. Empty after an error, because a failed sink may panic if it is used again.
pub(crate) struct Sender(Option<Pin<Box<dyn Sink<Bytes, Error = io::Error> + Send>>>);

pub(crate) type Receiver = BoxStream<'static, io::Result<Bytes>>;

// === impl Replicas ===

impl Replicas {
    /// Returns the voters of all sets, each once.
    pub(crate) fn all_voters(&self) -> Vec<NodeId> {
        distinct(self.voters.iter().flatten())
    }

    /// Returns the voters and then all other holders, each once.
    pub(crate) fn nodes(&self) -> Vec<NodeId> {
        distinct(self.voters.iter().flatten().chain(&self.all))
    }

    /// Returns whether the nodes that satisfy `predicate` are a majority of every set.
    pub(crate) fn is_quorum(&self, predicate: impl Fn(NodeId) -> bool) -> bool {
        let has_majority =
            |set: &Vec<NodeId>| set.iter().filter(|&&node| predicate(node)).count() > set.len() / 2;
        !self.voters.is_empty() && self.voters.iter().all(has_majority)
    }
}

fn distinct<'a>(nodes: impl Iterator<Item = &'a NodeId>) -> Vec<NodeId> {
    let mut seen = BTreeSet::new();
    nodes.copied().filter(|&node| seen.insert(node)).collect()
}

// === impl Pipe ===

impl Pipe {
    /// Creates a pipe from its halves. `futures::sink::unfold` and `futures::stream::unfold` make them from async
    /// functions.
    pub fn new(
        sender: impl Sink<Bytes, Error = io::Error> + Send + 'static,
        receiver: impl Stream<Item = io::Result<Bytes>> + Send + 'static,
    ) -> Pipe {
        Pipe {
            sender: Sender(Some(Box::pin(sender))),
            receiver: receiver.fuse().boxed(),
        }
    }

    /// Returns the two ends of a pipe in memory, which holds about `capacity` messages in each direction.
    pub(crate) fn pair(capacity: usize) -> (Pipe, Pipe) {
        let (left_sender, right_receiver) = futures::channel::mpsc::channel(capacity);
        let (right_sender, left_receiver) = futures::channel::mpsc::channel(capacity);
        let broken = |_| io::Error::from(io::ErrorKind::BrokenPipe);
        (
            Pipe::new(left_sender.sink_map_err(broken), left_receiver.map(Ok)),
            Pipe::new(right_sender.sink_map_err(broken), right_receiver.map(Ok)),
        )
    }
}

impl fmt::Debug for Pipe {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pipe").finish_non_exhaustive()
    }
}

// === impl Sender ===

impl Sender {
    pub(crate) async fn send(&mut self, message: Bytes) -> io::Result<()> {
        let sink = self.0.as_mut().ok_or(io::ErrorKind::BrokenPipe)?;
        let sent = sink.send(message).await;
        if sent.is_err() {
            self.0 = None;
        }
        sent
    }
}
