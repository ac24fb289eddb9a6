//! Joins one end of a stream with its token. The first end's node hosts the stream; the second gets a pipe to it.

use std::sync::Arc;

use futures::future::join_all;
use roost_model::device_stream::{BridgePath, Side, StreamSummary};
use roost_model::{ErrorCode, Generation, MessageSource, PartitionId};
use tokio::sync::oneshot;

use crate::ask;
use crate::client::HubClient;
use crate::node::device_stream::check_settings;
use crate::node::device_stream::hosted::{Hosted, SecondEnd, StreamCut};
use crate::node::device_stream::pipe::StreamPipe;
use crate::node::{Context, ServeAtNode, random};
use crate::wire::device_stream::{
    ClaimStream, RevalidateStreams, Slot, StoreStreamEvent, StreamToken, VerifyStreamCredential,
};
use crate::wire::error::{HubError, Refused};
use crate::wire::reply::ReplyPort;
use crate::wire::stream::StreamPurpose;

/// This node's role in a stream.
#[derive(Debug)]
pub enum JoinedStream {
    Host(HostedStream),
    Guest(Box<GuestStream>),
}

/// A stream whose first end is connected to this node. It is listed and counted until it is dropped.
#[derive(Debug)]
pub struct HostedStream {
    hub: HubClient,
    state: Arc<Hosted>,
    side: Side,
    slot: OpenSlot,
}

/// The second end of a stream.
#[derive(Debug)]
pub struct GuestStream {
    /// The pipe to the node that hosts the stream.
    pub pipe: StreamPipe,
    /// The stream's summary, including this end's address.
    pub summary: StreamSummary,
    pub generation: Generation,
}

/// The slot through which the hosting node receives the stream's second end. Dropping it closes the slot.
#[derive(Debug)]
struct OpenSlot {
    context: Arc<Context>,
    number: u64,
    arrival: Option<oneshot::Receiver<SecondEnd>>,
}

impl HubClient {
    /// Redeems the token of one end, whose client has the address `peer`.
    ///
    /// # Errors
    /// 401003 for a token that is wrong, used or expired, and for a revoked stream; 503001 when a node that the stream
    /// needs is unreachable.
    pub async fn join_stream(
        &self,
        path: BridgePath,
        token: &str,
        peer: String,
    ) -> Result<JoinedStream, HubError> {
        let context = &self.context;
        // Open the slot first: the second end may arrive before the response to the claim.
        let slot = OpenSlot::new(context)?;
        let claim = ClaimStream {
            path,
            token: StreamToken(token.to_owned()),
            slot: Slot {
                node: context.cluster.me(),
                number: slot.number,
            },
        };
        let claimed = match ask::node(context, path.node, claim, ask::NODE_REQUEST_TIMEOUT).await {
            Err(Refused::NotLeader(_) | Refused::Unknown) => Err(node_unreachable()),
            response => response.map_err(HubError::from),
        }?;
        let record = claimed.record;
        let Some(host) = claimed.host else {
            let stream = HostedStream {
                hub: self.clone(),
                state: context.streams.hosted.insert(record),
                side: path.side,
                slot,
            };
            stream.state.set_peer(path.side, peer);
            // Later revocations see the registered stream; this check catches earlier ones.
            verify_registry(self, &stream.state).await?;
            stream.check_settings();
            return match stream.cut_reason() {
                Some(StreamCut::Revoked(reason)) => {
                    Err(HubError::new(ErrorCode::IotHubUnauthorized, reason))
                }
                _ => Ok(JoinedStream::Host(stream)),
            };
        };
        let mut summary = record.summary;
        match path.side {
            Side::Service => summary.service_peer = Some(peer.clone()),
            Side::Device => summary.device_peer = Some(peer.clone()),
        }
        Ok(JoinedStream::Guest(Box::new(GuestStream {
            pipe: self.open_pipe(host, peer).await?,
            summary,
            generation: record.credential.generation,
        })))
    }

    async fn open_pipe(&self, host: Slot, peer: String) -> Result<StreamPipe, HubError> {
        let context = &self.context;
        let slot = host.number;
        if host.node == context.cluster.me() {
            let (local_end, pipe) = StreamPipe::pair();
            context
                .streams
                .hosted
                .deliver_second_end(slot, SecondEnd { pipe, peer });
            return Ok(local_end);
        }
        let header = StreamPurpose::Tunnel { slot, peer }.header(PartitionId(0));
        let stream = context.hub.open_tunnel(host.node, header).await;
        stream
            .map(StreamPipe::remote)
            .map_err(|_| node_unreachable())
    }

    /// Stores a stream's start or end event, if the hub emits `deviceStreamEvents`.
    ///
    /// # Errors
    /// 503001 when the device's partition has no leader.
    pub async fn store_stream_event(
        &self,
        generation: Generation,
        stream: StreamSummary,
    ) -> Result<(), HubError> {
        let sources = self.context.settings().map(|hub| hub.configuration.events);
        if !sources.is_some_and(|sources| sources.contains(MessageSource::DeviceStream)) {
            return Ok(());
        }
        let partition = self.try_partition_of(&stream.target)?;
        self.ask(partition, StoreStreamEvent { generation, stream })
            .await
    }
}

impl HostedStream {
    /// Returns the stream's summary with current byte counts.
    pub fn summary(&self) -> StreamSummary {
        self.state.summary()
    }

    /// Returns the generation of the target device or module.
    pub fn generation(&self) -> Generation {
        self.state.record.credential.generation
    }

    /// Waits for the second end and returns the pipe to it. Futures from any later call never resolve.
    pub fn second_end(&mut self) -> impl Future<Output = StreamPipe> + Send + use<> {
        let state = Arc::clone(&self.state);
        let side = self.side.other();
        let arrival = self.slot.arrival.take();
        async move {
            if let Some(arrival) = arrival
                && let Ok(SecondEnd { pipe, peer }) = arrival.await
            {
                state.set_peer(side, peer);
                return pipe;
            }
            std::future::pending().await
        }
    }

    /// Adds to the bytes that one side has sent.
    pub fn count_bytes(&self, from: Side, bytes: u64) {
        self.state.count_bytes(from, bytes);
    }

    /// Returns the reason if the hub has terminated the stream.
    pub fn cut_reason(&self) -> Option<StreamCut> {
        self.state.cut.borrow().clone()
    }

    /// Resolves when the hub terminates the stream. Cancel-safe.
    pub async fn cut(&self) -> StreamCut {
        let mut cut = self.state.cut.subscribe();
        let deleted = || StreamCut::Revoked("the hub was deleted".to_owned());
        tokio::select! {
            _ = cut.wait_for(Option::is_some) => {}
            () = self.hub.context.hub.deleted() => {}
        }
        self.cut_reason().unwrap_or_else(deleted)
    }

    /// Terminates the stream if the hub's settings no longer allow it, or the device's certificate has expired.
    pub fn check_settings(&self) {
        if let Err(reason) = check_settings(&self.hub.context, &self.state.record) {
            self.state.cut(StreamCut::Revoked(reason));
        }
    }

    /// Terminates the stream if the registry no longer allows it. Does nothing if the partition has no leader.
    pub async fn check_registry(&self) {
        let _ = verify_registry(&self.hub, &self.state).await;
    }
}

impl Drop for HostedStream {
    fn drop(&mut self) {
        let id = self.state.record.summary.id;
        self.hub.context.streams.hosted.remove(id);
    }
}

impl OpenSlot {
    fn new(context: &Arc<Context>) -> Result<OpenSlot, Refused> {
        let number = random::next_u64()?;
        Ok(OpenSlot {
            context: Arc::clone(context),
            number,
            arrival: Some(context.streams.hosted.open_slot(number)),
        })
    }
}

impl Drop for OpenSlot {
    fn drop(&mut self) {
        self.context.streams.hosted.close_slot(self.number);
    }
}

impl ServeAtNode for RevalidateStreams {
    fn serve(self, context: &Arc<Context>, reply: ReplyPort<Self::Answer>) {
        let mut streams = context.streams.hosted.all();
        streams.retain(|stream| stream.record.depends_on(&self.devices));
        if streams.is_empty() {
            return reply.send(());
        }
        let hub = HubClient {
            context: Arc::clone(context),
        };
        context.spawn(async move {
            join_all(streams.iter().map(|stream| verify_registry(&hub, stream))).await;
            reply.send(());
        });
    }
}

/// Terminates the stream if the leader refuses its credential. Fails if there is no leader.
async fn verify_registry(hub: &HubClient, stream: &Hosted) -> Result<(), HubError> {
    let identity = stream.record.summary.target.clone();
    let partition = hub.try_partition_of(&identity)?;
    let request = VerifyStreamCredential {
        identity,
        credential: stream.record.credential.clone(),
    };
    match hub.ask(partition, request).await {
        Err(error) if !error.code().is_transient() => {
            stream.cut(StreamCut::Revoked(error.to_string()));
            Ok(())
        }
        response => response,
    }
}

fn node_unreachable() -> HubError {
    HubError::unavailable("a node that this stream needs is unreachable: request a new stream")
}
