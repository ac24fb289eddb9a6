//! Runs device history queries on this node's replica.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use roost_cluster::{Fitness, SpawnBoxed as _};
use roost_model::telemetry::Definitions;
use roost_partition::{PartitionError, Reader};
use tokio::time::{Instant, timeout};

use super::events::{CATCH_UP_TIMEOUT, PAGE_BYTES, ReplicaError, read_blocking};
use super::{Context, ServeAtNode, metrics};
use crate::wire::error::Refused;
use crate::wire::history::{Collector, ScanEvents, Scanned};
use crate::wire::reply::ReplyPort;

/// The number of queries of one hub that a node runs at once.
pub(super) const MAX_RUNNING_QUERIES: usize = 2;
/// How long a query waits for a permit before another replica is tried.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(3);
/// What a window of the index without a match costs, in bytes of the query's budget.
const MISS_BYTES: u64 = 16 << 10;
/// The number of such windows that even the smallest budget allows.
const MIN_MISSES: u64 = 1024;

impl ServeAtNode for ScanEvents {
    fn serve(self, context: &Arc<Context>, reply: ReplyPort<Self::Answer>) {
        context
            .runtime
            .spawn_boxed(respond(Arc::clone(context), self, reply));
    }
}

async fn respond(context: Arc<Context>, request: ScanEvents, reply: ReplyPort<Scanned>) {
    let Ok(Ok(_permit)) = timeout(QUEUE_TIMEOUT, context.history_permits.acquire()).await else {
        reply.refuse(Refused::NotLeader(None));
        return;
    };
    let definitions = context.definitions();
    let reader = current_reader(&context, &request).await;
    let Some(reader) =
        reader.filter(|_| request.decoders.0.first().copied() == definitions.decoders.version())
    else {
        reply.refuse(Refused::NotLeader(None));
        return;
    };
    let started = Instant::now();
    match read_blocking(reader, move |reader| scan(reader, request, &definitions)).await {
        Ok(scanned) => {
            metrics::history_scanned(&context.hub, &scanned.summary);
            reply.send(scanned);
        }
        Err(ReplicaError::Unavailable) => reply.refuse(Refused::NotLeader(None)),
        Err(ReplicaError::Damaged(error)) => reply.refuse(error.into()),
    }
    // The permit is still held, so that the next query waits while devices need the processor.
    context.cluster.budget().spend(started.elapsed()).await;
}

/// Returns a reader of this node's replica, once it has applied all events that the query covers.
async fn current_reader(context: &Context, request: &ScanEvents) -> Option<Reader> {
    // A lenient query also accepts a replica that has no contact with a leader.
    let fitness = if request.lenient {
        Fitness::Whole
    } else {
        Fitness::InTouch
    };
    let replica = context
        .hub
        .reading_replica(request.query.partition, fitness)?;
    let end = request.query.sequences.end;
    let mut appended = replica.appended();
    let waiting = appended.wait_for(|next| *next >= end);
    let is_current = matches!(timeout(CATCH_UP_TIMEOUT, waiting).await, Ok(Ok(_)));
    is_current.then(|| replica.reader().clone())
}

fn scan(
    reader: &Reader,
    request: ScanEvents,
    definitions: &Definitions,
) -> Result<Scanned, PartitionError> {
    let mut collector = *request.collector;
    let (mut page_bytes, decoders) = (0, &definitions.decoders);
    let (query, budget) = (&request.query, &request.budget);
    let handover = query.handover.get().copied().unwrap_or_default();
    let max_misses = (budget.max_bytes_per_query.bytes() / MISS_BYTES).max(MIN_MISSES);
    let summary =
        reader.scan_events_within(query, budget, max_misses, |sequence, time, record| {
            match &mut collector {
                _ if record.predates(handover, time) => ControlFlow::Continue(()),
                Collector::Readings(readings) => readings.add(time, &record, decoders),
                _ if definitions.has_reading_before(handover, &record, time) => {
                    ControlFlow::Continue(())
                }
                Collector::Latest(latest) => latest.add(time, &record, decoders),
                Collector::Series(series) => series.add(time, &record, decoders),
                Collector::ExactSeries(series) => series.add(time, &record, decoders),
                Collector::Events { limit, events } => {
                    if events.len() >= *limit || page_bytes >= PAGE_BYTES {
                        return ControlFlow::Break(());
                    }
                    page_bytes += record.raw().len();
                    events.push((sequence, time, record));
                    ControlFlow::Continue(())
                }
            }
        })?;
    Ok(Scanned { collector, summary })
}
