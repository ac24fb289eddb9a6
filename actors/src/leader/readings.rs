//! Computes a partition's part of a report, in steps that give way to devices.

use roost_model::document::FormerPartitions;
use roost_model::telemetry::Report;
use roost_model::{ErrorCode, PartitionId, SequenceNumber, StoredBatch, Timestamp};
use roost_partition::{Reader, ReportError, ReportRun, SummaryProgress};
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};

use super::{Leadership, ServeAtLeader};
use crate::ask::{self, NODE_REQUEST_TIMEOUT};
use crate::wire::entries::ReadEntries;
use crate::wire::error::{Refused, storage_error};
use crate::wire::events::{EventRange, PartitionInfo, ReadEvents, ReadFrom, ReadGaps};
use crate::wire::fleet::ComputeReport;
use crate::wire::request::Answer;

/// The number of events that are fetched from a former partition at once.
const PAGE_EVENTS: u32 = 4096;

/// Bounds the memory of a partition's reports. Those of one device, as for its chart, do not wait for the others.
#[derive(Debug)]
pub(super) struct ReportPermits([Semaphore; 2]);

impl Default for ReportPermits {
    fn default() -> Self {
        Self([Semaphore::new(2), Semaphore::new(2)])
    }
}

impl ServeAtLeader for ComputeReport {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        timeout(Self::TIME_LIMIT, Box::pin(compute(leadership, self))).await.map_err(|_| {
            let reason = format!(
                "a report takes at most {:?}: use a shorter range or name its devices, and run fewer reports at once",
                Self::TIME_LIMIT
            );
            Refused::rejected(ErrorCode::ArgumentInvalid, reason)
        })?
    }
}

async fn compute(leadership: &Leadership, request: ComputeReport) -> Result<Report, Refused> {
    let (query, decoders) = (
        *request.query,
        leadership.context.definitions().decoders.clone(),
    );
    if decoders.version() != request.decoders {
        return Err(Refused::NotLeader(None));
    }
    let _permit = leadership.state.reports.0[usize::from(query.devices.len() == 1)]
        .acquire()
        .await;
    leadership.barrier().await?;
    leadership.use_customer_index(query.customers.get()).await?;
    let former: FormerPartitions = leadership.context.stored();
    let (count, from) = (leadership.context.partition_count(), query.arrivals().start);
    let gaps = leadership.read(Reader::gaps_from_start).await?;
    let mut sources = Vec::new();
    for source in former.sources_of(leadership.partition(), count) {
        sources.push((source, Box::pin(expiry_of(leadership, source)).await?));
    }
    let former_expiry = sources.iter().map(|it| it.1).max().unwrap_or_default();
    let hub = (
        count,
        leadership.context.with_initial_gap(gaps),
        former_expiry,
    );
    let now = leadership.now();
    let run =
        leadership.read(move |reader| Ok(ReportRun::new(reader, hub, query, (decoders, now))));
    let mut run = Box::new(run.await?.map_err(refusal)?);
    for (source, expiry) in sources {
        run = add_former_events(leadership, source, (from, expiry), run).await?;
    }
    loop {
        let report;
        (report, run) = step(leadership, run, ReportRun::step).await?;
        if let Some(report) = report {
            return Ok(report);
        }
    }
}

/// Reads a page of the events that stayed in another partition when a restore moved their devices.
async fn read_former(
    leadership: &Leadership,
    (partition, end): (PartitionId, SequenceNumber),
    (from, max_events): (ReadFrom, u32),
) -> Result<(Vec<StoredBatch>, SequenceNumber, PartitionInfo), Refused> {
    let context = &leadership.context;
    let node = context
        .hub
        .route(partition)
        .ok_or(Refused::NotLeader(None))?;
    let range = EventRange {
        from,
        max_events,
        wait_ms: 0,
        applied: end,
        lenient: false,
    };
    let page = ask::node(
        context,
        node,
        ReadEvents { partition, range },
        NODE_REQUEST_TIMEOUT,
    )
    .await?;
    let batches = page
        .batches
        .into_iter()
        .map(|bytes| StoredBatch::decode(bytes.into()));
    let batches = batches
        .collect::<Result<Vec<_>, _>>()
        .map_err(|_| Refused::Unknown)?;
    Ok((batches, page.next, page.info))
}

/// Returns the time before which such events have expired, or [`Timestamp::NEVER`] if none has.
async fn expiry_of(
    leadership: &Leadership,
    (partition, end): (PartitionId, SequenceNumber),
) -> Result<Timestamp, Refused> {
    let context = &leadership.context;
    let (oldest, _, info) = Box::pin(read_former(
        leadership,
        (partition, end),
        (ReadFrom::Earliest, 1),
    ))
    .await?;
    let gaps = Box::pin(ask::try_leader(
        context,
        partition,
        ReadGaps,
        NODE_REQUEST_TIMEOUT,
    ))
    .await?;
    let has_expired = context
        .with_initial_gap(gaps)
        .has_events_before(info.begin_sequence.min(end));
    let first = oldest.first().map(|batch| batch.header.enqueued_at);
    Ok(first
        .or(info.last_enqueued_at)
        .filter(|_| has_expired)
        .unwrap_or_default())
}

/// Adds such events that have arrived from `since` on, unless the summaries have them.
async fn add_former_events(
    leadership: &Leadership,
    (partition, end): (PartitionId, SequenceNumber),
    (since, expiry): (Timestamp, Timestamp),
    mut run: Box<ReportRun>,
) -> Result<Box<ReportRun>, Refused> {
    let mut from = Some(ReadFrom::EnqueuedAfter(Timestamp(
        since.0.saturating_sub(1),
    )));
    if let Some(progress) =
        Box::pin(former_progress(leadership, partition, run.summary_id())).await?
    {
        from = (progress.next < end).then_some(ReadFrom::Sequence(progress.next));
        run.note_progress(progress);
    } else {
        run.note_expiry(expiry);
    }
    while let Some(start) = from {
        let (batches, next, _) = Box::pin(read_former(
            leadership,
            (partition, end),
            (start, PAGE_EVENTS),
        ))
        .await?;
        from = (next < end && !batches.is_empty()).then_some(ReadFrom::Sequence(next));
        let add = move |run: &mut ReportRun| {
            batches
                .iter()
                .try_for_each(|batch| run.add_former(batch, (partition, end)))
        };
        ((), run) = step(leadership, run, add).await?;
    }
    Ok(run)
}

/// Returns how far another partition has summarized its events, if a report uses the summaries with this id.
async fn former_progress(
    leadership: &Leadership,
    partition: PartitionId,
    id: Option<Timestamp>,
) -> Result<Option<SummaryProgress>, Refused> {
    let Some(id) = id else { return Ok(None) };
    let request = ReadEntries(vec![SummaryProgress::key(id)]);
    let mut found = ask::try_leader(
        &leadership.context,
        partition,
        request,
        NODE_REQUEST_TIMEOUT,
    )
    .await?;
    let stored = found
        .pop()
        .flatten()
        .map(|it| SummaryProgress::decode(&it.value));
    stored.transpose().map_err(storage_error)
}

async fn step<T: Send + 'static>(
    leadership: &Leadership,
    mut run: Box<ReportRun>,
    work: impl FnOnce(&mut ReportRun) -> Result<T, ReportError> + Send + 'static,
) -> Result<(T, Box<ReportRun>), Refused> {
    let started_at = Instant::now();
    let result = leadership
        .read(move |_| Ok(work(&mut run).map(|it| (it, run))))
        .await?;
    leadership.budget().spend(started_at.elapsed()).await;
    result.map_err(refusal)
}

fn refusal(error: ReportError) -> Refused {
    match error {
        ReportError::Refused(reason) => Refused::rejected(ErrorCode::ArgumentInvalid, reason),
        ReportError::Storage(error) => storage_error(error),
    }
}
