//! Sends one request to many replicas, and counts their responses.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use roost_model::file::FileContent;
use roost_model::{NodeId, PartitionId};
use tokio::sync::mpsc;

use crate::block::UploadKey;
use crate::error::{ReplicaError, WriteError, format_errors};
use crate::manifest::Manifest;
use crate::peers::Replicas;
use crate::protocol::{self, Reply, Request};
use crate::server;
use crate::shared::Shared;

/// How long a `Seal` request, which stores a manifest, continues after a majority has responded.
const SEAL_LINGER: Duration = Duration::from_secs(2);

/// The responses to one request, in the order of their arrival. Dropping it cancels those that are outstanding.
pub(crate) type Responses = mpsc::Receiver<(NodeId, Result<Reply, ReplicaError>)>;

/// Which replicas have succeeded, and which have failed.
pub(crate) struct Tally {
    pub(crate) replicas: Replicas,
    succeeded: Vec<NodeId>,
    failed: Vec<(NodeId, ReplicaError)>,
}

// === impl Tally ===

impl Tally {
    pub(crate) fn new(replicas: Replicas) -> Tally {
        Tally {
            replicas,
            succeeded: Vec::new(),
            failed: Vec::new(),
        }
    }

    /// Records a node's outcome, unless it has failed before.
    pub(crate) fn record(&mut self, node: NodeId, outcome: Result<(), ReplicaError>) {
        match outcome {
            _ if self.has_failed(node) => {}
            Ok(()) => self.succeeded.push(node),
            Err(error) => self.failed.push((node, error)),
        }
    }

    pub(crate) fn has_failed(&self, node: NodeId) -> bool {
        self.failed.iter().any(|(failed, _)| *failed == node)
    }

    /// Returns whether a majority has succeeded.
    ///
    /// # Errors
    /// Too many replicas have failed for a majority to be possible.
    pub(crate) fn has_majority(&self) -> Result<bool, WriteError> {
        if !self.replicas.is_quorum(|node| !self.has_failed(node)) {
            return Err(self.error());
        }
        Ok(self
            .replicas
            .is_quorum(|node| self.succeeded.contains(&node)))
    }

    /// Returns why there is no majority, preferring an exceeded limit, then a full disk, then other reasons.
    pub(crate) fn error(&self) -> WriteError {
        let limit = self.failed.iter().find_map(|(_, error)| match *error {
            ReplicaError::TooLarge { max_bytes } => Some(WriteError::TooLarge { max_bytes }),
            ReplicaError::TooManyBlocks => Some(WriteError::TooManyBlocks),
            _ => None,
        });
        let full = self
            .failed
            .iter()
            .find(|(_, error)| *error == ReplicaError::DiskFull);
        limit
            .or(full.map(|&(node, _)| WriteError::DiskFull { node }))
            .unwrap_or_else(|| WriteError::NoMajority(format_errors(&self.failed)))
    }
}

/// Sends a request to `nodes`. Pending requests continue for `linger` after the receiver is dropped.
pub(crate) fn broadcast(
    shared: &Arc<Shared>,
    nodes: &[NodeId],
    request: &Request,
    linger: Duration,
) -> Responses {
    let request: Arc<[Bytes]> = protocol::encode(request).into();
    let (sender, responses) = mpsc::channel(nodes.len().max(1));
    for &node in nodes {
        let task_shared = shared.clone();
        let request = request.clone();
        let sender = sender.clone();
        shared.runtime.spawn(async move {
            let abandoned = async {
                sender.closed().await;
                tokio::time::sleep(linger).await;
            };
            tokio::select! {
                biased;
                response = call(&task_shared, node, &request) => drop(sender.try_send((node, response))),
                () = abandoned => {}
            }
        });
    }
    responses
}

async fn call(
    shared: &Arc<Shared>,
    node: NodeId,
    request: &[Bytes],
) -> Result<Reply, ReplicaError> {
    let send = async {
        let mut pipe = server::connect(shared, node).await?;
        protocol::send_messages(&mut pipe.sender, request).await?;
        Ok(pipe)
    };
    let mut pipe = shared.within_peer_timeout(node, send).await?;
    loop {
        let reply = protocol::receive_reply(&mut pipe.receiver);
        match shared.within_peer_timeout(node, reply).await? {
            Reply::Working => {}
            reply => return Ok(reply),
        }
    }
}

/// Returns when a majority of the current voters holds the manifest and all its blocks.
pub(crate) async fn seal(
    shared: &Arc<Shared>,
    key: UploadKey,
    manifest: &Manifest,
) -> Result<(), WriteError> {
    let request = Request::Seal {
        key,
        manifest: manifest.bytes().to_vec(),
    };
    loop {
        let mut tally = Tally::new(shared.peers.replicas(key.partition));
        let mut responses = broadcast(shared, &tally.replicas.all_voters(), &request, SEAL_LINGER);
        while !tally.has_majority()? {
            let (node, response) = responses.recv().await.ok_or_else(|| tally.error())?;
            let outcome = response.and_then(|reply| match reply {
                Reply::Done => Ok(()),
                _ => Err(ReplicaError::unexpected()),
            });
            tally.record(node, outcome);
        }
        if shared.peers.replicas(key.partition).voters == tally.replicas.voters {
            return Ok(());
        }
    }
}

pub(crate) async fn holders(
    shared: &Arc<Shared>,
    partition: PartitionId,
    content: FileContent,
) -> Vec<NodeId> {
    let nodes = shared.peers.replicas(partition).nodes();
    let mut responses = broadcast(
        shared,
        &nodes,
        &Request::Holds(partition, content),
        Duration::ZERO,
    );
    let mut holders = Vec::new();
    while let Some((node, response)) = responses.recv().await {
        if matches!(response, Ok(Reply::Holds(true))) {
            holders.push(node);
        }
    }
    holders.sort_unstable();
    holders
}
