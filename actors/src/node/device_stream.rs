//! A node's state of device streams. None of it is replicated.
//!
//! ```text
//!  request ─► A ─► leader: which edge? ─► A ─► edge ─► device: URL and token
//!  first WebSocket ─► H ─► A: claim          H hosts the stream from now on
//!  second WebSocket ─► G ─► A: claim         G opens a pipe to H; A is no longer needed
//! ```
//!
//! A is the node that received the request. H (host) and G (guest) are the nodes that the first and second WebSocket
//! connect to. Each stream is counted once: at A until its first end connects, then at H.

pub(crate) mod hosted;
pub(crate) mod offer;
pub(crate) mod pipe;
pub(crate) mod rendezvous;

use std::sync::Arc;

use roost_cluster::rpc::Stream;
use roost_model::{Action, ErrorCode};

use super::{Context, ServeAtNode};
use crate::wire::device_stream::{
    ClaimStream, CloseStream, CountStreams, ListStreams, StreamRecord,
};
use crate::wire::error::Refused;
use crate::wire::reply::ReplyPort;
use hosted::{HostedStreams, SecondEnd, StreamCut};
use pipe::StreamPipe;
use rendezvous::Rendezvous;

/// The device streams of one hub at one node.
#[derive(Debug, Default)]
pub(crate) struct DeviceStreams {
    pub(crate) rendezvous: Rendezvous,
    pub(crate) hosted: HostedStreams,
}

/// Passes a pipe from another node to the waiting end. If there is none, the pipe is dropped, which that node detects.
pub(crate) fn accept_pipe(context: &Context, slot: u64, peer: String, stream: Stream) {
    let pipe = StreamPipe::remote(stream);
    context
        .streams
        .hosted
        .deliver_second_end(slot, SecondEnd { pipe, peer });
}

/// Closes the streams that the hub's current settings no longer allow.
pub(crate) fn close_revoked_streams(context: &Context) {
    for stream in context.streams.hosted.all() {
        if let Err(reason) = check_settings(context, &stream.record) {
            stream.cut(StreamCut::Revoked(reason));
        }
    }
}

/// Checks a stream's credentials against the hub's settings. The error says why the stream is no longer allowed.
pub(crate) fn check_settings(context: &Context, record: &StreamRecord) -> Result<(), String> {
    context
        .revalidate_service(&record.caller, Action::OpenTunnels.into())
        .and_then(|_| context.revalidate_grant(&record.credential))
        .map_err(|error| error.to_string())
}

impl ServeAtNode for CountStreams {
    fn serve(self, context: &Arc<Context>, reply: ReplyPort<Self::Answer>) {
        let mut counts = context.streams.rendezvous.count(&self.device, self.before);
        for stream in context.streams.hosted.all() {
            counts.open += 1;
            counts.of_device += u32::from(stream.record.summary.target.device == self.device);
        }
        reply.send(counts);
    }
}

impl ServeAtNode for ClaimStream {
    fn serve(self, context: &Arc<Context>, reply: ReplyPort<Self::Answer>) {
        let claimed = context.streams.rendezvous.claim(&self);
        let refused = |reason| Refused::rejected(ErrorCode::IotHubUnauthorized, reason);
        reply.send_result(claimed.map_err(refused));
    }
}

impl ServeAtNode for ListStreams {
    fn serve(self, context: &Arc<Context>, reply: ReplyPort<Self::Answer>) {
        let streams = context.streams.hosted.all();
        reply.send(streams.iter().map(|stream| stream.summary()).collect());
    }
}

impl ServeAtNode for CloseStream {
    fn serve(self, context: &Arc<Context>, reply: ReplyPort<Self::Answer>) {
        let stream = context.streams.hosted.get(self.id);
        let closed = stream.map(|stream| stream.cut(StreamCut::Closed));
        reply.send(closed.is_some());
    }
}
