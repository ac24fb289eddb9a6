//! The subscriptions of live connections, and the reader progress from which consumer lag is computed.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::future::join_all;
use roost_model::{Identity, PartitionId, SequenceNumber};

use super::HubClient;
use crate::ask;
use crate::node::Context;
use crate::wire::events::ReadFrom;
use crate::wire::report::{ReadSubscriptions, SubscriptionList};

const NODE_TIMEOUT: Duration = Duration::from_secs(2);

/// Records how far a live reader has been served. The reader counts as gone when this is dropped.
#[derive(Debug)]
pub struct ReaderProgress {
    context: Arc<Context>,
    key: (String, PartitionId),
    next: Arc<AtomicU64>,
}

impl HubClient {
    /// Returns the subscriptions of those identities that have a plain MQTT connection at a node that answers.
    pub async fn live_subscriptions(
        &self,
        identities: Vec<Identity>,
    ) -> Vec<(Identity, SubscriptionList)> {
        let requests = self.nodes().into_iter().map(|node| {
            let request = ReadSubscriptions(identities.clone());
            ask::node(&self.context, node, request, NODE_TIMEOUT)
        });
        let mut found = Vec::new();
        for lists in join_all(requests).await.into_iter().flatten() {
            let pairs = identities.iter().zip(lists);
            found.extend(pairs.filter_map(|(identity, list)| Some((identity.clone(), list?))));
        }
        found
    }

    /// Registers a live reader of a consumer group. `from` comes from [`HubClient::resolve_start`]; a reader that
    /// starts from a timestamp is assumed to be at the oldest event until its first [`ReaderProgress::advance`].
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
