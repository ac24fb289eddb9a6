//! The feed of operations, and the history of connections.

use std::time::Duration;

use roost_model::feed::{FeedPage, FeedPosition, Operation};
use roost_model::history::{CloseCauses, Connection};
use roost_model::kv::{Key, Keyspace};
use roost_model::{ErrorCode, Identity, Level, NodeId, codec, identity_key};

use super::HubClient;
use crate::ask;
use crate::wire::entries::ReadHistory;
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

    /// Returns the next records of a node's feed. If there are none, waits up to `wait`, capped at one minute.
    ///
    /// # Errors
    /// 503001 when the node does not answer, 409000 when it runs an older release.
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

    /// Reads why an identity's recent connections were closed. Empty until all nodes are upgraded.
    ///
    /// # Errors
    /// 503001 without a leader.
    pub async fn close_causes(&self, identity: &Identity) -> Result<CloseCauses, HubError> {
        if self.level() < Level::V0_4 {
            return Ok(CloseCauses::new());
        }
        let key = Key::new(Keyspace::CloseCauses, identity_key(identity));
        let mut entries = self
            .read_entries(self.try_partition_of(identity)?, vec![key])
            .await?;
        let Some(entry) = entries.pop().flatten() else {
            return Ok(CloseCauses::new());
        };
        let causes = codec::decode(1, &entry.value).map(|(_, causes)| causes);
        causes.map_err(|error| HubError::new(ErrorCode::ServerError, error.to_string()))
    }

    /// Reads an identity's recent connections linearizably, newest first. Empty until all nodes are upgraded.
    ///
    /// # Errors
    /// 404001 or 404010 when there is no such identity.
    pub async fn connection_history(
        &self,
        identity: &Identity,
    ) -> Result<Vec<Connection>, HubError> {
        if self.context.has_documents() {
            self.ask(
                self.try_partition_of(identity)?,
                ReadHistory(identity.clone()),
            )
            .await
        } else {
            Ok(Vec::new())
        }
    }
}
