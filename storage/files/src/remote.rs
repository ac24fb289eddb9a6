//! Reads manifests and chunks from the other nodes of a partition.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use roost_model::NodeId;
use roost_model::file::FileContent;
use tokio::time::timeout;

use crate::block::{BlockRef, UploadKey};
use crate::chunk::chunk_count;
use crate::disk::Chunks;
use crate::error::{ReadError, ReplicaError, format_errors};
use crate::manifest::Manifest;
use crate::peers::Pipe;
use crate::protocol::{self, Reply, Request};
use crate::shared::Shared;

/// How long a read waits for one node before it asks the next one as well.
const HEDGE_DELAY: Duration = Duration::from_secs(1);

/// The other nodes, as a source of one upload's bytes.
pub(crate) struct Remote {
    shared: Arc<Shared>,
    key: UploadKey,
    /// The node that answered last.
    preferred: Option<NodeId>,
}

impl Remote {
    pub(crate) fn new(shared: &Arc<Shared>, key: UploadKey) -> Remote {
        Remote {
            shared: shared.clone(),
            key,
            preferred: None,
        }
    }

    pub(crate) async fn manifest(&mut self, content: FileContent) -> Result<Manifest, ReadError> {
        let request = Request::Manifest(self.key.partition, content);
        let receive = move |mut pipe: Pipe| async move {
            match protocol::receive_reply(&mut pipe.receiver).await? {
                Reply::Manifest(bytes) => {
                    Manifest::decode_for(content, bytes).ok_or(ReplicaError::Damaged)
                }
                _ => Err(ReplicaError::unexpected()),
            }
        };
        self.first_success(request, receive).await
    }

    /// Fetches and verifies the block's chunks within `indexes`.
    pub(crate) async fn chunks(
        &mut self,
        block: &BlockRef,
        indexes: Range<u64>,
    ) -> Result<Chunks, ReadError> {
        let indexes = indexes.start..indexes.end.min(chunk_count(block.size));
        let request = Request::Read {
            key: self.key,
            block: block.clone(),
            indexes: indexes.clone(),
        };
        self.request_chunks(request, block.size, indexes).await
    }

    /// Fetches one chunk from any node that has it intact, even in a damaged block.
    pub(crate) async fn salvage(
        &mut self,
        block: &BlockRef,
        index: u64,
    ) -> Result<Chunks, ReadError> {
        let request = Request::Salvage {
            key: self.key,
            block: block.clone(),
            index,
        };
        self.request_chunks(request, block.size, index..index + 1)
            .await
    }

    async fn request_chunks(
        &mut self,
        request: Request,
        size: u64,
        indexes: Range<u64>,
    ) -> Result<Chunks, ReadError> {
        let Range { start: first, end } = indexes;
        let receive = move |mut pipe: Pipe| async move {
            let Reply::Chunks { stamp } = protocol::receive_reply(&mut pipe.receiver).await? else {
                return Err(ReplicaError::unexpected());
            };
            let mut chunks = Vec::new();
            for index in first..end {
                let chunk = protocol::receive_chunk(&mut pipe.receiver).await?;
                if !chunk.is_intact(size, index) {
                    return Err(ReplicaError::Damaged);
                }
                chunks.push(chunk);
            }
            Ok(Chunks { stamp, chunks })
        };
        self.first_success(request, receive).await
    }

    /// Sends a hedged request to one node after another, and returns the first success.
    async fn first_success<T, F: Future<Output = Result<T, ReplicaError>>>(
        &mut self,
        request: Request,
        receive: impl Fn(Pipe) -> F,
    ) -> Result<T, ReadError> {
        let shared = self.shared.clone();
        let mut nodes = shared.peers.replicas(self.key.partition).nodes();
        let has_replicas = !nodes.is_empty();
        nodes.retain(|&node| node != shared.peers.me());
        nodes.sort_by_cached_key(|&node| {
            (
                Some(node) != self.preferred,
                shared.replica(node).is_suspect(),
            )
        });
        let shared = &shared;
        let request = &protocol::encode(&request);
        let receive = &receive;
        let call = |node: NodeId| async move {
            let response = async {
                let mut pipe = shared
                    .peers
                    .open(node)
                    .await
                    .map_err(protocol::pipe_error)?;
                protocol::send_messages(&mut pipe.sender, request).await?;
                receive(pipe).await
            };
            (node, shared.within_peer_timeout(node, response).await)
        };
        let mut untried = nodes.into_iter();
        let mut pending = FuturesUnordered::new();
        let mut errors = Vec::new();
        loop {
            let newest = untried.next();
            if let Some(node) = newest {
                pending.push(call(node));
            }
            match timeout(HEDGE_DELAY, pending.next()).await {
                Ok(Some((node, Ok(response)))) => {
                    self.preferred = Some(node);
                    return Ok(response);
                }
                Ok(Some((node, Err(error)))) => errors.push((node, error)),
                Ok(None) => break,
                Err(_) => newest
                    .into_iter()
                    .for_each(|node| shared.replica(node).mark_suspect()),
            }
        }
        errors.retain(|(_, error)| !matches!(error, ReplicaError::Missing | ReplicaError::Damaged));
        if has_replicas && errors.is_empty() {
            return Err(ReadError::Missing);
        }
        Err(ReadError::Unavailable(format_errors(&errors)))
    }
}
