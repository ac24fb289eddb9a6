//! The leader's side of Raft traffic: one client per group and peer over the node's RPC layer.

use std::future::Future;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{Stream, StreamExt as _};
use openraft::entry::RaftEntry as _;
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::{EmptyNode, OptionalSend};
use roost_engine::GroupId;
use roost_model::NodeId;
use tokio::time::Instant;

use super::deferral::{Deferral, STANDBY_BATCH_ENTRIES};
use super::encoding::{
    append_request_bytes, append_result_from, get_vote, put_snapshot_meta, put_vote,
    transfer_request_bytes, vote_request_bytes, vote_response_from,
};
use super::excluded::Excluded;
use super::feeder::Feeder;
use super::guard::HistoryGuard;
use super::log_store::{LogStore, LogTail};
use super::machine::Export;
use super::snapshot::{HeldEventsRequest, SnapshotData};
use super::types::{LogId, TypeConfig, Vote};
use crate::blocking;
use crate::ids::META_GROUP;
use crate::metrics;
use crate::net::message_kinds;
use crate::net::peer_call::call_peer;
use crate::net::rpc::{CallError, Lane, Network, Stream as RpcStream, StreamReceiver};

/// How long a peer's match position may be reused in place of a response. Bounded because responses also prove
/// liveness.
const MAX_MATCH_AGE: Duration = Duration::from_millis(500);

/// Limits on the entries that a new leader sends to find a follower's match position. They cover the entries that its
/// predecessor held back from the standby (a follower that is updated in batches).
const PROBE_ENTRIES: u64 = 2 * STANDBY_BATCH_ENTRIES;
const PROBE_BYTES: usize = 256 << 10;

/// The wait after a peer has refused a snapshot. Each attempt opens a view, during which no files can be dropped.
const SNAPSHOT_RETRY_DELAY: Duration = Duration::from_secs(1);

type Snapshot = openraft::alias::SnapshotOf<TypeConfig, SnapshotData>;
type AppendStream<'s> = BoxStream<'s, Result<AppendResult<TypeConfig>, RPCError<TypeConfig>>>;

/// Makes the clients of one group.
#[derive(Debug, Clone)]
pub(crate) struct PeerFactory {
    pub(crate) group: GroupId,
    pub(crate) network: Network,
    pub(crate) log: LogStore,
    pub(crate) guard: Arc<HistoryGuard>,
    pub(crate) deferral: Arc<Deferral>,
}

/// The Raft client for one group and one peer.
#[derive(Debug)]
pub(crate) struct PeerClient {
    group: GroupId,
    target: NodeId,
    network: Network,
    log: LogStore,
    guard: Arc<HistoryGuard>,
    deferral: Arc<Deferral>,
    /// Whether the peer's match position has been probed.
    has_probed: bool,
    matched: Option<MatchPosition>,
}

/// The position up to which the peer's log matches a leader's.
#[derive(Debug)]
struct MatchPosition {
    leader: Vote,
    upto: LogId,
    at: Instant,
}

// === impl PeerFactory ===

impl RaftNetworkFactory<TypeConfig> for PeerFactory {
    type Network = PeerClient;

    async fn new_client(&mut self, target: u64, _node: &EmptyNode) -> PeerClient {
        PeerClient {
            group: self.group,
            target: NodeId(target),
            network: self.network.clone(),
            log: self.log.clone(),
            guard: self.guard.clone(),
            deferral: self.deferral.clone(),
            has_probed: false,
            matched: None,
        }
    }
}

// === impl PeerClient ===

impl PeerClient {
    /// Prefixes a message with the group id.
    fn with_group_id(&self, message: &[u8]) -> Bytes {
        let mut out = BytesMut::with_capacity(message.len() + 4);
        out.put_u32_le(self.group.0);
        out.put_slice(message);
        out.freeze()
    }

    async fn call(
        &self,
        kind: u8,
        message: Bytes,
        option: RPCOption,
    ) -> Result<Bytes, RPCError<TypeConfig>> {
        let payload = self.with_group_id(&message);
        self.network
            .call(self.target, kind, payload, option.hard_ttl())
            .await
            .map_err(rpc_error)
    }

    /// Fails unless the peer's log can follow that of this leader.
    async fn admit(&self, leader: &Vote) -> Result<(), RPCError<TypeConfig>> {
        let admitted = self
            .guard
            .admit_follower(self.target, leader.leader_id.term);
        admitted.await.map_err(excluded)
    }

    /// Asks for a vote, which counts only if the peer's log does not contradict this one, and neither node has lost data.
    async fn request_vote(
        &self,
        kind: u8,
        request: &VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let vote = self.call(kind, vote_request_bytes(request), option);
        let (response, compared) = tokio::join!(vote, self.guard.compare(self.target));
        let response = response?;
        compared.map_err(excluded)?;
        vote_response_from(response).map_err(malformed)
    }

    /// Probes the follower with a new leader's last entries. openraft finds the match position by binary search, with
    /// eight entries and an fsync per step, and writes wait until a majority matches. Followers rarely lack more than
    /// these entries, so this probe saves the search.
    async fn probe_match(
        &self,
        first: &AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Option<MatchPosition> {
        let LogTail { before, entries } = self.log.tail(PROBE_ENTRIES, PROBE_BYTES).ok()??;
        if self.log.vote().ok()??.leader_id != first.vote.leader_id {
            // This leader was deposed meanwhile, so some of the entries may be its successor's.
            return None;
        }
        let request = AppendEntriesRequest {
            vote: first.vote,
            prev_log_id: before,
            entries,
            leader_commit: first.leader_commit,
        };
        let message = append_request_bytes(&request);
        // For a follower that does not answer, or whose log differs, openraft searches as usual.
        let response = self
            .call(message_kinds::APPEND, message, option)
            .await
            .ok()?;
        let upto = append_result_from(response).ok()?.ok()??;
        Some(MatchPosition {
            leader: request.vote,
            upto,
            at: Instant::now(),
        })
    }

    /// Returns the request's last log id if the probe has shown that the peer has it.
    fn cached_match(&mut self, request: &AppendEntriesRequest<TypeConfig>) -> Option<LogId> {
        let last = request.entries.last()?.log_id();
        self.matched = self.matched.take().filter(|matched| {
            last <= matched.upto
                && request.vote == matched.leader
                && matched.at.elapsed() < MAX_MATCH_AGE
        });
        self.matched.is_some().then_some(last)
    }

    /// Leaves the events that the peer has out of a partition's snapshot.
    async fn omit_held_events(&self, export: Export) -> io::Result<Export> {
        let Export::Partition(mut export) = export else {
            return Ok(export);
        };
        match call_peer(&self.network, self.target, &HeldEventsRequest(self.group.0)).await {
            Ok(Some(held)) => {
                let resumed = blocking::run(move || export.resume(&held).map(|()| export)).await?;
                resumed.map(Export::Partition).map_err(io::Error::other)
            }
            Ok(None) => Ok(Export::Partition(export)),
            Err(error) => Err(io::Error::other(error)),
        }
    }

    async fn send_snapshot(
        &self,
        vote: Vote,
        snapshot: Snapshot,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let SnapshotData::Outgoing(export) = snapshot.snapshot else {
            let error = io::Error::other("only a local view can be sent");
            return Err(StreamingError::Unreachable(Unreachable::new(&error)));
        };
        self.admit(&vote).await?;
        let export = self.omit_held_events(export).await;
        let export =
            export.map_err(|error| StreamingError::Unreachable(Unreachable::new(&error)))?;
        let mut header = BytesMut::new();
        header.put_u32_le(self.group.0);
        put_vote(&mut header, &vote);
        put_snapshot_meta(&mut header, &snapshot.meta);
        let stream = self
            .network
            .open(
                self.target,
                Lane::Bulk,
                message_kinds::SNAPSHOT,
                header.freeze(),
            )
            .await
            .map_err(|error| StreamingError::from(rpc_error(error)))?;
        let response = stream_export(stream, export).await;
        if response.is_err() {
            tokio::time::sleep(SNAPSHOT_RETRY_DELAY).await;
        }
        let mut response =
            response.map_err(|error| StreamingError::Unreachable(Unreachable::new(&error)))?;
        let vote = get_vote(&mut response)
            .map_err(|error| StreamingError::Network(NetworkError::new(&error)))?;
        metrics::snapshot_sent();
        Ok(SnapshotResponse { vote })
    }
}

/// Sends every chunk, waits for credit in between, and returns the peer's single response.
async fn stream_export(stream: RpcStream, mut export: Export) -> Result<Bytes, io::Error> {
    let (mut sender, mut receiver) = stream.split();
    loop {
        // The next chunk is read from disk; the peer's flow control limits how many chunks are in memory.
        let (returned_export, chunk) = blocking::run_in_background(move || {
            let chunk = export.next_chunk();
            (export, chunk)
        })
        .await?;
        export = returned_export;
        match chunk? {
            Some(chunk) => sender.send(chunk).await.map_err(io::Error::other)?,
            None => break,
        }
    }
    sender.finish().await.map_err(io::Error::other)?;
    let response = receiver.recv().await.map_err(io::Error::other)?;
    response.ok_or_else(|| io::Error::other("the peer did not install the snapshot"))
}

fn rpc_error(error: CallError) -> RPCError<TypeConfig> {
    match error {
        CallError::TimedOut => RPCError::Network(NetworkError::new(&error)),
        error => RPCError::Unreachable(Unreachable::new(&error)),
    }
}

fn excluded(error: Excluded) -> RPCError<TypeConfig> {
    RPCError::Unreachable(Unreachable::new(&error))
}

fn malformed(error: super::encoding::Malformed) -> RPCError<TypeConfig> {
    RPCError::Network(NetworkError::new(&error))
}

/// Aborts the sending task when the response stream is dropped.
struct AbortOnDrop(tokio::task::JoinHandle<()>);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

fn responses<'s>(receiver: StreamReceiver, feeder: AbortOnDrop) -> AppendStream<'s> {
    futures::stream::unfold(Some((receiver, feeder)), |state| async move {
        let (mut receiver, feeder) = state?;
        match receiver.recv().await {
            Ok(Some(bytes)) => {
                let result = append_result_from(bytes).map_err(malformed);
                Some((result, Some((receiver, feeder))))
            }
            Ok(None) => None,
            Err(error) => {
                let error = io::Error::other(error);
                Some((Err(RPCError::Unreachable(Unreachable::new(&error))), None))
            }
        }
    })
    .boxed()
}

impl RaftNetworkV2<TypeConfig> for PeerClient {
    type SnapshotData = SnapshotData;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendResult<TypeConfig>, RPCError<TypeConfig>> {
        self.admit(&request.vote).await?;
        let message = append_request_bytes(&request);
        let response = self.call(message_kinds::APPEND, message, option).await?;
        append_result_from(response).map_err(malformed)
    }

    /// Sends without waiting for responses; the RPC stream keeps both directions in order.
    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<AppendStream<'s>, RPCError<TypeConfig>>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        Box::pin(async move {
            // Meta group updates are never deferred, because every node reads its own replica.
            let deferral = (self.group != META_GROUP).then(|| self.deferral.clone());
            let mut input = Feeder::new(input, self.target, deferral);
            let Some(first) = input.next().await else {
                return Ok(futures::stream::empty().boxed());
            };
            self.admit(&first.vote).await?;
            if !std::mem::replace(&mut self.has_probed, true) {
                self.matched = self.probe_match(&first, option).await;
            }
            if let Some(last) = self.cached_match(&first) {
                return Ok(futures::stream::iter([Ok(Ok(Some(last)))]).boxed());
            }
            let header = self.with_group_id(&[]);
            let stream = self
                .network
                .open(
                    self.target,
                    Lane::Control,
                    message_kinds::APPEND_STREAM,
                    header,
                )
                .await
                .map_err(rpc_error)?;
            let (mut sender, receiver) = stream.split();
            sender.make_urgent();
            let start = first.prev_log_id;
            let feeder = tokio::spawn(async move {
                let mut next = Some(first);
                while let Some(request) = next {
                    if sender.send(append_request_bytes(&request)).await.is_err() {
                        return;
                    }
                    next = input.next().await;
                }
                // The receiving half reports why a stream ended early.
                let _ = sender.finish().await;
            });
            let responses = responses(receiver, AbortOnDrop(feeder)).map(move |response| {
                if let Ok(Ok(Some(matched))) = response {
                    self.deferral.note_ack(self.target, matched.index);
                    // openraft purges no entries that a stream has yet to send, so a slow follower could fill the disk.
                    if Some(matched) != start && self.deferral.blocks_purge(matched.index) {
                        let error = io::Error::other("the follower is too far behind");
                        return Err(RPCError::Network(NetworkError::new(&error)));
                    }
                }
                response
            });
            Ok(responses.boxed())
        })
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.request_vote(message_kinds::VOTE, &request, option)
            .await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.request_vote(message_kinds::PRE_VOTE, &request, option)
            .await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        tokio::select! {
            closed = cancel => Err(StreamingError::Closed(closed)),
            response = self.send_snapshot(vote, snapshot) => response,
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.call(
            message_kinds::TRANSFER_LEADER,
            transfer_request_bytes(&request),
            option,
        )
        .await?;
        Ok(Ok(()))
    }
}
