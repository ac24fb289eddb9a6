//! The seam to the layer above: its messages travel over the same links as Raft's.

use bytes::Bytes;
use futures::future::BoxFuture;
use roost_model::{NodeId, PartitionId};

use crate::net::rpc::{Refused, Stream};

/// Sends the answer to one call, whenever it is there and from wherever.
pub type Reply = Box<dyn FnOnce(Result<Bytes, Refused>) + Send>;

/// The layer above, as the receiver of one hub's messages from other nodes.
pub trait Service: Send + Sync + 'static {
    /// A call. Runs on the runtime that launched the cluster, in the order of arrival: it must not block, only
    /// queue or spawn.
    fn call(&self, from: NodeId, payload: Bytes, reply: Reply);

    /// A stream that the peer has opened. Must not block either.
    fn stream(&self, from: NodeId, header: Bytes, stream: Stream);

    /// Says what one of these replicas lacks of the data that the layer above keeps outside the log; none if they have
    /// all that can be had. A move, and the removal of a running node, wait for that.
    fn describe_incomplete(
        &self,
        _replicas: Vec<(PartitionId, NodeId)>,
    ) -> BoxFuture<'static, Option<String>> {
        Box::pin(async { None })
    }
}
