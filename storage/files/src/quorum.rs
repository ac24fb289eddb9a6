//! Sends one request to many replicas, and counts their answers.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use roost_model::file::FileContent;
use roost_model::{NodeId, PartitionId};
use tokio::sync::mpsc;

use crate::block::UploadKey;
use crate::error::{Refusal, WriteError, list_refusals};
use crate::manifest::Manifest;
use crate::peers::Replicas;
use crate::protocol::{self, Reply, Request};
use crate::server;
use crate::shared::Shared;

/// How long a `Seal` is still offered to a replica after the majority has answered.
const SEAL_LINGER: Duration = Duration::from_secs(2);

/// The answers to one request, in the order of their arrival. Dropping it cancels those that are outstanding.
pub(crate) type Answers = mpsc::Receiver<(NodeId, Result<Reply, Refusal>)>;

/// Which replicas have succeeded, and which have failed.
pub(crate) struct Tally {
    pub(crate) replicas: Replicas,
    succeeded: Vec<NodeId>,
    failed: Vec<(NodeId, Refusal)>,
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
    pub(crate) fn record(&mut self, node: NodeId, outcome: Result<(), Refusal>) {
        match outcome {
            _ if self.has_failed(node) => {}
            Ok(()) => self.succeeded.push(node),
            Err(refusal) => self.failed.push((node, refusal)),
        }
    }

    pub(crate) fn has_failed(&self, node: NodeId) -> bool {
        self.failed.iter().any(|(failed, _)| *failed == node)
    }

    /// Whether a majority has succeeded.
    ///
    /// # Errors
    /// If too many have failed for that.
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
        let limit = self.failed.iter().find_map(|(_, refusal)| match *refusal {
            Refusal::TooLarge { max_bytes } => Some(WriteError::TooLarge { max_bytes }),
            Refusal::TooManyBlocks => Some(WriteError::TooManyBlocks),
            _ => None,
        });
        let full = self
            .failed
            .iter()
            .find(|(_, refusal)| *refusal == Refusal::DiskFull);
        limit
            .or(full.map(|&(node, _)| WriteError::DiskFull { node }))
            .unwrap_or_else(|| WriteError::NoMajority(list_refusals(&self.failed)))
    }
}

/// Sends a request to `nodes`. Pending requests continue for `linger` after the receiver is dropped.
pub(crate) fn broadcast(
    shared: &Arc<Shared>,
    nodes: &[NodeId],
    request: &Request,
    linger: Duration,
) -> Answers {
    let request: Arc<[Bytes]> = protocol::encode(request).into();
    let (sender, answers) = mpsc::channel(nodes.len().max(1));
    for &node in nodes {
        let own = shared.clone();
        let request = request.clone();
        let sender = sender.clone();
        shared.runtime.spawn(async move {
            let abandoned = async {
                sender.closed().await;
                tokio::time::sleep(linger).await;
            };
            tokio::select! {
                biased;
                answer = ask(&own, node, &request) => drop(sender.try_send((node, answer))),
                () = abandoned => {}
            }
        });
    }
    answers
}

async fn ask(shared: &Arc<Shared>, node: NodeId, request: &[Bytes]) -> Result<Reply, Refusal> {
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

/// Returns when a majority of the present voters holds the manifest and all its blocks.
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
        let mut answers = broadcast(shared, &tally.replicas.all_voters(), &request, SEAL_LINGER);
        while !tally.has_majority()? {
            let (node, answer) = answers.recv().await.ok_or_else(|| tally.error())?;
            let outcome = answer.and_then(|reply| match reply {
                Reply::Done => Ok(()),
                _ => Err(Refusal::unexpected()),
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
    let mut answers = broadcast(
        shared,
        &nodes,
        &Request::Holds(partition, content),
        Duration::ZERO,
    );
    let mut holders = Vec::new();
    while let Some((node, answer)) = answers.recv().await {
        if matches!(answer, Ok(Reply::Holds(true))) {
            holders.push(node);
        }
    }
    holders.sort_unstable();
    holders
}
