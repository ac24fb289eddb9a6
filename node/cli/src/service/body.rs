//! Reads a streamed response, and leaves its node if that fails.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use reqwest::Response;
use tokio::time::timeout;

use super::ServiceError;
use super::nodes::{Node, Nodes};

/// The origin of a response, which the client stores in its extensions.
#[derive(Debug, Clone)]
pub(super) struct Source {
    pub(super) nodes: Arc<Nodes>,
    pub(super) node: Arc<Node>,
    pub(super) is_repeatable: bool,
}

/// Returns the next bytes of a response from [`ServiceClient`](super::ServiceClient), or `None` at its end.
///
/// # Errors
/// The connection breaks, is silent for `idle_timeout`, or is silent while its node fails and another is ready. The
/// client's next request then goes to another node.
pub(crate) async fn next_chunk(
    response: &mut Response,
    idle_timeout: Duration,
) -> Result<Option<Bytes>, ServiceError> {
    let source = response.extensions().get::<Source>().cloned();
    let source = source.ok_or_else(|| ServiceError::Client("unknown response".to_owned()))?;
    let Source { nodes, node, .. } = &source;
    let chunk = tokio::select! {
        biased;
        chunk = timeout(idle_timeout, response.chunk()) => match chunk {
            Ok(chunk) => chunk.map_err(|error| node.failure(&error)),
            Err(_) => Err(node.timed_out()),
        },
        error = Box::pin(nodes.watch(node, source.is_repeatable)) => Err(error),
    };
    chunk.inspect_err(|_| nodes.leave(node))
}

/// Sends the client's next request to another node than the one that sent `response`. Returns whether there is one.
pub(crate) fn leave_node(response: &Response) -> bool {
    let source = response.extensions().get::<Source>();
    source.is_some_and(|source| {
        source.nodes.leave(&source.node);
        source.nodes.count() > 1
    })
}
