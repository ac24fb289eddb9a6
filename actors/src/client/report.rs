//! Per-node statistics of a hub, and the reader progress from which consumer lag is computed.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use roost_model::{NodeId, PartitionId, SequenceNumber};

use super::HubClient;
use crate::ask;
use crate::node::Context;
use crate::wire::error::HubError;
use crate::wire::events::ReadFrom;
use crate::wire::report::{NodeReport, ReadNodeReport};

/// Records how far a live reader has been served. The reader counts as gone when this is dropped.
#[derive(Debug)]
pub struct ReaderProgress {
    context: Arc<Context>,
    key: (String, PartitionId),
    next: Arc<AtomicU64>,
}

impl HubClient {
    /// Returns a node's statistics for this hub.
    ///
    /// # Errors
    /// 503001 when the node does not answer within `timeout`, or runs an older release.
    pub async fn node_report(
        &self,
        node: NodeId,
        timeout: Duration,
    ) -> Result<NodeReport, HubError> {
        Ok(ask::node(&self.context, node, ReadNodeReport, timeout).await?)
    }

    /// Registers a live reader of a consumer group. `from` comes from [`HubClient::resolve_start`]; a reader that
    /// begins at a time counts from the oldest event until its first [`ReaderProgress::advance`].
    pub fn track_reader(
        &self,
        group: &str,
        partition: PartitionId,
        from: ReadFrom,
    ) -> ReaderProgress {
        let next = match from {
            ReadFrom::Sequence(sequence) => sequence.get(),
            ReadFrom::After(sequence) => sequence.next().get(),
            ReadFrom::Earliest | ReadFrom::Latest | ReadFrom::EnqueuedAfter(_) => 0,
        };
        let key = (group.to_owned(), partition);
        let next = Arc::new(AtomicU64::new(next));
        let context = Arc::clone(&self.context);
        context
            .reader_positions
            .attach(key.clone(), Arc::clone(&next));
        ReaderProgress { context, key, next }
    }
}

impl ReaderProgress {
    /// Records that all events before `next` have been sent to the reader.
    pub fn advance(&self, next: SequenceNumber) {
        self.next.store(next.get(), Ordering::Relaxed);
    }
}

impl Drop for ReaderProgress {
    fn drop(&mut self) {
        let now = self.context.cluster.clock().now();
        self.context
            .reader_positions
            .detach(&self.key, &self.next, now);
    }
}
