//! Nodes joined by pipes in memory. A node can die, stall and come back.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::future::BoxFuture;
use futures::{StreamExt, sink, stream};
use parking_lot::Mutex;
use roost_model::file::FileContent;
use roost_model::{NodeId, PartitionId};
use tempfile::TempDir;
use tokio::sync::watch;

use super::{PARTITION, eventually};
use crate::{FileStore, MAX_MESSAGE_BYTES, Options, Peers, Pipe, Replicas};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    Up,
    /// Its pipes break, and none can be opened.
    Dead,
    /// Its pipes deliver nothing.
    Stalled,
}

/// Nodes 1 to 5, of which 1 to 3 are the initial voters.
pub(super) struct Network {
    stores: Mutex<BTreeMap<u64, FileStore>>,
    states: watch::Sender<[State; 6]>,
    replicas: Mutex<Replicas>,
    options: Options,
    folder: TempDir,
}

struct TestPeers {
    network: Weak<Network>,
    me: u64,
}

pub(super) fn options() -> Options {
    Options {
        min_free_bytes: 0,
        // Long enough that no test can pass by timing out on a stalled node.
        peer_timeout: Duration::from_secs(600),
        queue_timeout: Duration::from_secs(600),
        ..Options::default()
    }
}

pub(super) fn nodes(numbers: &[u64]) -> Vec<NodeId> {
    numbers.iter().copied().map(NodeId).collect()
}

impl Network {
    pub(super) fn new() -> Arc<Network> {
        Network::with_options(options())
    }

    pub(super) fn with_options(options: Options) -> Arc<Network> {
        let network = Arc::new(Network {
            stores: Mutex::default(),
            states: watch::Sender::new([State::Up; 6]),
            replicas: Mutex::default(),
            options,
            folder: TempDir::new().unwrap(),
        });
        network.set_voters(&[&[1, 2, 3]]);
        (1..=5).for_each(|node| network.restart(node));
        network
    }

    pub(super) fn restart(self: &Arc<Self>, node: u64) {
        self.restart_with(node, self.options.clone());
    }

    pub(super) fn restart_with(self: &Arc<Self>, node: u64, options: Options) {
        let view = TestPeers {
            network: Arc::downgrade(self),
            me: node,
        };
        let store = FileStore::open(self.folder(node), Arc::new(view), options).unwrap();
        self.stores.lock().insert(node, store);
        self.set(node, State::Up);
    }

    pub(super) fn store(&self, node: u64) -> FileStore {
        self.stores.lock()[&node].clone()
    }

    pub(super) fn set(&self, node: u64, state: State) {
        self.states
            .send_modify(|states| states[node as usize] = state);
    }

    pub(super) fn set_voters(&self, sets: &[&[u64]]) {
        *self.replicas.lock() = Replicas {
            voters: sets.iter().map(|set| nodes(set)).collect(),
            all: nodes(&[1, 2, 3, 4, 5]),
        };
    }

    pub(super) fn folder(&self, node: u64) -> PathBuf {
        self.folder.path().join(node.to_string()).join("files")
    }

    /// Returns the files of a node whose paths in its folder contain `part`.
    pub(super) fn files(&self, node: u64, part: &str) -> Vec<PathBuf> {
        let mut files = files_below(&self.folder(node));
        files.retain(|path| {
            path.strip_prefix(self.folder(node))
                .unwrap()
                .to_str()
                .unwrap()
                .contains(part)
        });
        files
    }

    pub(super) async fn wait_for_holders(&self, content: FileContent, holders: &[u64]) {
        for &node in holders {
            let store = self.store(node);
            eventually("a node holds the file", async || {
                store.holds(PARTITION, content).await
            })
            .await;
        }
    }

    /// Makes a pipe's deliveries depend on the states of both its nodes.
    fn inject_faults(&self, pipe: Pipe, ends: [u64; 2]) -> Pipe {
        let either_end_is =
            move |states: &[State; 6], state| ends.iter().any(|&end| states[end as usize] == state);
        let start = (pipe.receiver, self.states.subscribe());
        let receiver = stream::unfold(start, move |(mut receiver, mut states)| async move {
            let message = tokio::select! {
                message = receiver.next() => message,
                _ = states.wait_for(|states| either_end_is(states, State::Dead)) => None,
            };
            let now = *states
                .wait_for(|states| !either_end_is(states, State::Stalled))
                .await
                .ok()?;
            let message = message.filter(|_| !either_end_is(&now, State::Dead))?;
            assert!(message.as_ref().unwrap().len() <= MAX_MESSAGE_BYTES);
            Some((message, (receiver, states)))
        });
        let sender = sink::unfold(pipe.sender, |mut sender, message| async move {
            sender.send(message).await.map(|()| sender)
        });
        Pipe::new(sender, receiver)
    }
}

impl Peers for TestPeers {
    fn me(&self) -> NodeId {
        NodeId(self.me)
    }

    fn replicas(&self, _: PartitionId) -> Replicas {
        let network = self.network.upgrade();
        network
            .map(|network| network.replicas.lock().clone())
            .unwrap_or_default()
    }

    fn open(&self, node: NodeId) -> BoxFuture<'static, io::Result<Pipe>> {
        let network = self.network.upgrade();
        let me = self.me;
        assert_ne!(node.0, me);
        Box::pin(async move {
            let is_alive =
                |network: &Arc<Network>| network.states.borrow()[node.0 as usize] != State::Dead;
            let network = network
                .filter(is_alive)
                .ok_or(io::ErrorKind::ConnectionRefused)?;
            let (client_end, server_end) = Pipe::pair(4);
            let store = network.store(node.0);
            let server_end = network.inject_faults(server_end, [me, node.0]);
            tokio::spawn(async move { store.serve(NodeId(me), server_end).await });
            Ok(network.inject_faults(client_end, [me, node.0]))
        })
    }
}

fn files_below(folder: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(folder).into_iter().flatten().flatten() {
        match entry.path() {
            path if path.is_dir() => files.extend(files_below(&path)),
            path => files.push(path),
        }
    }
    files.sort();
    files
}
