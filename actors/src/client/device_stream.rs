//! Device streams from the service side: requesting, listing and closing them.

mod join;
mod request;

use std::time::Duration;

use futures::future::join_all;
use roost_model::NodeId;
use roost_model::device_stream::{StreamId, StreamSummary};

use super::HubClient;
use crate::ask;
use crate::wire::device_stream::{CloseStream, ListStreams};
use crate::wire::request::Request;

pub use crate::node::device_stream::hosted::StreamCut;
pub use crate::node::device_stream::pipe::{PipeEnd, PipeReceiver, PipeSender, StreamPipe};
pub use join::{GuestStream, HostedStream, JoinedStream};
pub use request::{StreamCall, StreamTicket};

/// Nodes that do not respond within this time are skipped, because their streams are about to end.
const NODE_TIMEOUT: Duration = Duration::from_secs(2);
const DRAIN_POLL_INTERVAL: Duration = Duration::from_millis(100);

impl HubClient {
    /// Returns the streams with at least one connected end, oldest first.
    pub async fn list_streams(&self) -> Vec<StreamSummary> {
        let mut streams = self.ask_stream_hosts(ListStreams).await.concat();
        streams.sort_by_key(|stream| stream.id);
        streams
    }

    /// Closes both ends of a stream. Returns `false` if there is no such stream.
    pub async fn close_stream(&self, id: StreamId) -> bool {
        let closed = self.ask_stream_hosts(CloseStream { id }).await;
        closed.contains(&true)
    }

    /// Waits until a stopping node has ended the hub's sessions, at most for the drain time.
    pub async fn sessions_drained(&self) {
        let drained = async {
            while !self.context.sessions.is_empty() {
                tokio::time::sleep(DRAIN_POLL_INTERVAL).await;
            }
        };
        let _ = tokio::time::timeout(self.context.timings.drain, drained).await;
    }

    /// Sends `request` to all nodes and returns the successful responses.
    async fn ask_stream_hosts<R: Request<Address = ()>>(&self, request: R) -> Vec<R::Answer> {
        let nodes = self.context.nodes().into_iter();
        let ask_node = |node: NodeId| ask::node(&self.context, node, request.clone(), NODE_TIMEOUT);
        let responses = join_all(nodes.map(ask_node)).await;
        responses.into_iter().flatten().collect()
    }
}
