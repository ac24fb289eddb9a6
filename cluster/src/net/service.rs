//! The interface to the layer above the cluster (a hub's actors): its messages travel over the same links as Raft's.

use bytes::Bytes;
use futures::future::BoxFuture;
use roost_model::{NodeId, PartitionId};

use crate::net::rpc::{Refused, Stream};

/// Sends the response to one call, at any time and from any thread.
pub type Reply = Box<dyn FnOnce(Result<Bytes, Refused>) + Send>;

/// The layer above, as the receiver of one hub's messages from other nodes.
pub trait Service: Send + Sync + 'static {
    /// Handles a call. Runs on the runtime that launched the cluster, in the order of arrival: it must not block, only
    /// queue or spawn.
    fn call(&self, from: NodeId, payload: Bytes, reply: Reply);

    /// Returns whether [`Service::call`] may instead run on the task that reads the link, ahead of earlier calls. It
    /// must then take only microseconds, because Raft's messages wait for it.
    fn is_inline_call(&self, _payload: &[u8]) -> bool {
        false
    }

    /// Handles a stream that the peer has opened. Must not block.
    fn stream(&self, from: NodeId, header: Bytes, stream: Stream);

    /// Describes data outside the log that one of these replicas lacks, or returns `None` if they have all available
    /// data. Moves and the removal of a running node wait for `None`.
    fn describe_incomplete(
        &self,
        _replicas: Vec<(PartitionId, NodeId)>,
    ) -> BoxFuture<'static, Option<String>> {
        Box::pin(async { None })
    }
}
