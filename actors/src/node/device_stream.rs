//! A node's state of device streams. None of it is replicated.
//!
//! ```text
//!  request ─► A ─► leader: which edge? ─► A ─► edge ─► device: URL and token
//!  first WebSocket ─► H ─► A: claim          H hosts the stream from now on
//!  second WebSocket ─► G ─► A: claim         G opens a pipe to H; A is no longer needed
//! ```
//!
//! Each stream is counted once: at A until its first end connects, then at H.

pub(crate) mod hosted;
pub(crate) mod offer;
pub(crate) mod pipe;
pub(crate) mod rendezvous;

use std::sync::Arc;

use roost_cluster::rpc::Stream;
use roost_model::{ErrorCode, Permissions, SymmetricKey};

use super::{Context, ServeAtNode};
use crate::wire::device_stream::{
    ClaimStream, CloseStream, CountStreams, ListStreams, StreamRecord,
};
use crate::wire::error::Refused;
use crate::wire::reply::ReplyPort;
use hosted::{Arrival, HostedStreams, StreamCut};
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
    context.streams.hosted.arrive(slot, Arrival { pipe, peer });
}

/// Closes the streams that the hub's current settings no longer allow.
pub(crate) fn close_revoked_streams(context: &Context) {
    for stream in context.streams.hosted.all() {
        if let Err(reason) = check_settings(context, &stream.record) {
            stream.cut(StreamCut::Revoked(reason));
        }
    }
}

/// Checks a stream's credentials against the hub's policies and CAs. The error is the reason.
pub(crate) fn check_settings(context: &Context, record: &StreamRecord) -> Result<(), String> {
    let settings = context.settings().ok_or("the hub was deleted")?;
    let name = &record.summary.policy;
    let is_granted = settings.policies.get(name).is_some_and(|policy| {
        let mut keys = policy.keys().into_iter().map(SymmetricKey::fingerprint);
        policy.permissions.contains(Permissions::SERVICE_CONNECT)
            && keys.any(|key| key == record.policy_key)
    });
    if !is_granted {
        return Err(format!("the policy {name} was changed or deleted"));
    }
    let credential = &record.credential;
    if !settings.grants(&credential.grant, &context.trust.of(&settings)) {
        return Err("the device's credential was revoked".to_owned());
    }
    let now = context.cluster.clock().now();
    if credential.expires_at.is_some_and(|expiry| expiry <= now) {
        return Err("the device's certificate has expired".to_owned());
    }
    Ok(())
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
