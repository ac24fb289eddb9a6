//! The feed of operations.

use std::time::Duration;

use roost_model::NodeId;
use roost_model::feed::{FeedPage, FeedPosition, Operation};

use super::HubClient;
use crate::ask;
use crate::node::loss::Loss;
use crate::wire::error::HubError;
use crate::wire::feed::ReadFeed;

const MAX_WAIT: Duration = Duration::from_secs(60);

impl HubClient {
    /// All nodes of the cluster.
    pub fn nodes(&self) -> Vec<NodeId> {
        self.context.nodes()
    }

    /// Adds an operation to this node's feed, stamped with the node's id and time. Does not block.
    pub fn record(&self, operation: Operation) {
        self.context.record(operation);
    }

    /// Counts messages that will never reach their recipient, and says why in this node's feed. Does not block.
    pub fn record_loss(&self, loss: Loss<'_>) {
        self.context.record_loss(loss);
    }

    /// Returns the next records of a node's feed. If there are none, waits up to `wait`, capped at one minute.
    ///
    /// # Errors
    /// 503001 when the node does not answer.
    pub async fn read_feed(
        &self,
        node: NodeId,
        after: FeedPosition,
        wait: Duration,
    ) -> Result<FeedPage, HubError> {
        let wait = wait.min(MAX_WAIT);
        let request = ReadFeed {
            after,
            wait_ms: wait.as_millis() as u32,
        };
        Ok(ask::node(
            &self.context,
            node,
            request,
            wait + ask::NODE_REQUEST_TIMEOUT,
        )
        .await?)
    }
}
