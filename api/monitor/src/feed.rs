//! The feed of operations: all nodes' in-memory records and the audit logs, merged into one stream.

mod filter;
mod source;

use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use roost_actors::HubClient;
use roost_admin::monitor::{self, StreamPosition};
use roost_model::feed::{Category, Operation};
use roost_model::{Permissions, Timestamp};
use tokio::time::timeout;

use crate::audit::{AuditLog, LogKind};
use crate::error::MonitorError;
use crate::merge::{Batch, Cursor, Entry, Merge, Source as _, SourceStart, Start, Tails};
use crate::viewers::ReaderPermit;
pub use filter::FeedFilter;
pub(crate) use source::FeedSource;

/// The memory limit of each source's tail: the buffer of its newest records, which all readers share.
const TAIL_BYTES: usize = 1 << 20;
/// How long a new reader waits for a source before treating it as unavailable.
const OPEN_TIMEOUT: Duration = Duration::from_secs(2);

/// One reader of the feed.
#[derive(Debug)]
pub struct FeedReader {
    hub: HubClient,
    merge: Merge<FeedSource>,
    permit: ReaderPermit,
}

impl FeedReader {
    pub(crate) async fn open(
        hub: &HubClient,
        (tails, permit): (Arc<Tails<FeedSource>>, ReaderPermit),
        (filter, permissions): (FeedFilter, Permissions),
        start: &Start,
        rate: Option<NonZeroU32>,
    ) -> Result<Self, MonitorError> {
        let filter = filter.for_caller(permissions)?;
        if let Start::Cursor(cursor) = start
            && !cursor.keys().all(|key| key.starts_with(['n', 'a', 't']))
        {
            return Err(MonitorError::invalid(
                "invalid cursor: must be a cursor of the feed, not of telemetry",
            ));
        }
        let nodes = hub.nodes().into_iter();
        let mut sources: Vec<_> = nodes
            .map(|node| FeedSource::Node(hub.clone(), node))
            .collect();
        if filter.categories.contains(&Category::Administrative) {
            sources.extend(
                LogKind::ALL.map(|kind| FeedSource::Audit(AuditLog::new(hub.clone(), kind))),
            );
        }
        let now = hub.now();
        let source_starts = join_all(
            sources
                .into_iter()
                .map(|source| source_start(source, start)),
        )
        .await;
        let after = match start {
            Start::After(time) => Some(*time),
            Start::Cursor(cursor) => cursor.position(Cursor::TIME_KEY).map(Timestamp),
            // An unavailable source is later read from its start, so filter out its older entries by time.
            Start::Latest | Start::Last(_) => source_starts
                .iter()
                .any(|candidate| candidate.end.is_err())
                .then_some(now),
            Start::Earliest => None,
        };
        let filter = Box::new(move |entry: &Entry<Operation>| filter.matches(&entry.item));
        let mut merge = Merge::new(tails, TAIL_BYTES, filter, rate);
        merge.open(source_starts, start).await;
        if let Some(time) = after {
            merge.begin_after(time);
        }
        let hub = hub.clone();
        Ok(FeedReader { hub, merge, permit })
    }

    /// Returns the position before the first batch.
    pub fn position(&mut self) -> StreamPosition {
        self.merge.take_position()
    }

    /// Reads up to `max` records, and waits up to `wait` for the first. Not cancel-safe.
    pub async fn next(&mut self, max: usize, wait: Duration) -> Batch<monitor::Operation> {
        self.sync_nodes();
        let batch = self.merge.next(max, wait).await;
        self.permit.count_skipped(batch.position.skipped);
        batch.map(|entry| monitor::Operation::from(&entry.item))
    }

    /// Adds newly joined nodes, reading them from the start, and drops removed ones.
    fn sync_nodes(&mut self) {
        let nodes = self.hub.nodes();
        self.merge.retain(|source| match source {
            FeedSource::Node(_, node) => nodes.contains(node),
            FeedSource::Audit(_) => true,
        });
        for node in nodes {
            let is_node =
                |source: &FeedSource| matches!(source, FeedSource::Node(_, id) if *id == node);
            if !self.merge.sources().any(is_node) {
                self.merge.add(SourceStart {
                    source: FeedSource::Node(self.hub.clone(), node),
                    position: 0,
                    floor: 0,
                    end: Ok(0),
                });
            }
        }
    }
}

async fn source_start(source: FeedSource, start: &Start) -> SourceStart<FeedSource> {
    let bounds = timeout(OPEN_TIMEOUT, source.bounds()).await;
    let bounds = bounds.unwrap_or_else(|_| Err(MonitorError::unavailable("the request timed out")));
    let (floor, end) = *bounds.as_ref().unwrap_or(&(0, 0));
    let position = match start {
        Start::Latest | Start::Last(_) => end,
        Start::Earliest | Start::After(_) => floor,
        // A position past the end is from before a restore.
        Start::Cursor(cursor) => cursor
            .position(&source.key())
            .filter(|position| bounds.is_err() || *position <= end)
            .unwrap_or(floor),
    };
    let end = bounds.map(|(_, end)| end);
    SourceStart {
        source,
        position,
        floor,
        end,
    }
}
