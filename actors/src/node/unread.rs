//! Finds how far the hub's kept MQTT sessions have read, for all partitions that this node leads.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::future::BoxFuture;
use roost_model::{PartitionId, SequenceNumber};
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::Context;

/// After a search, no other begins for this multiple of its duration.
const IDLE_FACTOR: u32 = 50;

/// Returns the first event of each partition that a kept session has not read, or `None` if the search has failed.
pub type FindUnread = fn(Arc<Context>) -> BoxFuture<'static, Option<Vec<Option<SequenceNumber>>>>;

/// The result of the last search. Cursors only advance, and new sessions begin at the end, so it stays a lower bound.
#[derive(Debug, Default)]
pub(crate) struct UnreadCache(Mutex<(BTreeMap<PartitionId, SequenceNumber>, Option<Instant>)>);

impl Context {
    /// Returns an event before which no kept session needs any of a partition that this node hosts.
    pub(crate) async fn first_unread(self: &Arc<Self>, partition: PartitionId) -> SequenceNumber {
        let Some(find) = self.node.find_unread else {
            return SequenceNumber(u64::MAX);
        };
        let (bounds, search_at) = &mut *self.unread.0.lock().await;
        let started_at = Instant::now();
        if search_at.is_none_or(|at| at <= started_at) {
            let hosted = self.hub.partitions().into_iter();
            let ends = Vec::from_iter(hosted.map(|it| (it.id(), it.reader().bounds().next)));
            if let Some(found) = find(Arc::clone(self)).await {
                for (id, end) in ends {
                    let unread = found.get(usize::from(id.get())).copied().flatten();
                    bounds.insert(id, unread.map_or(end, |unread| unread.min(end)));
                }
                *search_at = Some(Instant::now() + started_at.elapsed() * IDLE_FACTOR);
            }
        }
        bounds
            .get(&partition)
            .copied()
            .unwrap_or(SequenceNumber::FIRST)
    }
}
