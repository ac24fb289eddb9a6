//! Collects a device's recent errors from all nodes.

use std::time::Duration;

use futures::future::join_all;
use roost_model::Identity;

use super::HubClient;
use crate::ask;
use crate::node::trouble::merge_troubles;
use crate::wire::error::HubError;
use crate::wire::trouble::{ReadTroubles, Trouble};

/// Timeout for the request to each node.
const NODE_TIMEOUT: Duration = Duration::from_secs(1);

impl HubClient {
    /// Returns an identity's errors of the last day, newest first: refused connections, messages and requests, and
    /// other clients using the identity. Each node reports only the errors since it started. Nodes that are unreachable
    /// or run the first release are skipped.
    ///
    /// # Errors
    /// 404001 or 404010 when there is no such identity.
    pub async fn troubles(&self, identity: &Identity) -> Result<Vec<Trouble>, HubError> {
        let context = &self.context;
        let requests = context.nodes().into_iter().map(|node| {
            let identity = identity.clone();
            ask::node(context, node, ReadTroubles { identity }, NODE_TIMEOUT)
        });
        let mut all = merge_troubles(
            join_all(requests)
                .await
                .into_iter()
                .flat_map(Result::unwrap_or_default),
        );
        if !all.is_empty() {
            // Older errors belong to a deleted identity of the same name.
            let created_at = self.identity(identity).await?.record.created_at;
            all.retain(|trouble| trouble.last_at >= created_at);
        }
        Ok(all)
    }
}
