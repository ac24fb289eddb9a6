//! Summarizes the readings of kept measurements, and deletes the summaries that have expired.

use std::sync::Arc;
use std::time::Duration;

use roost_model::document::{AlarmRules, Ceilings};
use roost_model::kv::Transaction;
use roost_model::telemetry::Measurement;
use roost_model::{ErrorCode, Level, SequenceNumber, Timestamp};
use roost_partition::operation::CommitEntries;
use roost_partition::{PartitionError, Reader, SummaryPass, SummaryProgress, SummarySweep};
use tokio::time::{Instant, sleep, timeout};

use super::alarms::read_rules;
use super::{Leadership, ServeAtLeader};
use crate::ask::{self, NODE_REQUEST_TIMEOUT};
use crate::node::loss::{Loss, Recipient};
use crate::node::metrics::SummaryLag;
use crate::wire::error::{Refused, storage_error};
use crate::wire::fleet::{ForgetSummaries, MergeSummaries, ReadSummaryStatus};
use crate::wire::request::Answer;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// A pass begins when an event has waited this long, or the waiting ones are expected to fill it. Each report reads the
/// waiting events, and each pass rewrites a row for every sensor.
const MAX_WAIT: Duration = Duration::from_mins(10);
/// The size of the events that are expected to fill a pass, however few readings the last one has found.
const MAX_WAITING_BYTES: u64 = 128 << 20;
const SWEEP_INTERVAL: Duration = Duration::from_hours(1);
/// The same while nothing may be deleted by age.
const UNSETTLED_INTERVAL: Duration = Duration::from_mins(1);

type Kept = Vec<(Measurement, SummaryProgress)>;

/// Leader task: runs a pass whenever one is due. Without kept measurements, it waits for a change of the definitions.
pub(super) async fn summarize_readings(leadership: Leadership) {
    let mut meta = leadership.context.meta.clone();
    loop {
        if let Err(refused) = Box::pin(follow_stream(&leadership)).await {
            leadership.back_off("summarizing readings", &refused).await;
        } else if meta.changed().await.is_err() {
            return;
        }
    }
}

/// Returns once no measurement is kept.
async fn follow_stream(leadership: &Leadership) -> Result<(), Refused> {
    let has_kept = || leadership.context.definitions().kept().next().is_some();
    if has_kept() {
        leadership.barrier().await?;
        let lag = SummaryLag::new(&leadership.context.hub, leadership.partition());
        let mut full_at = 0;
        while has_kept() {
            if !run_due_pass(leadership, &lag, &mut full_at).await? {
                sleep(CHECK_INTERVAL).await;
            }
        }
    }
    Ok(())
}

/// Leader task: sweeps the summaries at intervals, and when the definitions change.
pub(super) async fn expire_summaries(leadership: Leadership) {
    let mut meta = leadership.context.meta.clone();
    loop {
        let stored = leadership.alarm_rules();
        let changed = async {
            while leadership.are_alarm_rules_current(stored.as_ref()) {
                if meta.changed().await.is_err() {
                    std::future::pending::<()>().await;
                }
            }
        };
        let sweeping = async {
            let now = leadership.may_drop_by_age().then(|| leadership.now());
            if stored.is_some() && leadership.level() >= Level::V0_8 {
                sweep(&leadership, &read_rules(stored.as_ref())?, now).await?;
            }
            sleep(now.map_or(UNSETTLED_INTERVAL, |_| SWEEP_INTERVAL)).await;
            Ok(())
        };
        tokio::select! {
            biased;
            () = changed => {}
            result = Box::pin(sweeping) => if let Err(refused) = result {
                leadership.back_off("deleting expired summaries", &refused).await;
            }
        }
    }
}

impl Leadership {
    /// Returns the first event that a kept measurement has yet to read.
    pub(super) fn first_unsummarized(&self) -> Result<SequenceNumber, PartitionError> {
        let mut first = self.reader().bounds().next;
        for (.., keep) in self.context.definitions().kept() {
            let progress = self.reader().stored_progress(keep.id)?;
            first = first.min(progress.map_or(SequenceNumber::FIRST, |it| it.next));
        }
        Ok(first)
    }

    /// Returns the bytes that the summaries leave for events under the operator's ceiling, if there is one.
    pub(super) fn room_under_ceiling(&self) -> Result<Option<u64>, PartitionError> {
        let ceiling = self
            .context
            .stored::<Ceilings>()
            .get("retention.partition_size");
        ceiling
            .map(|it| Ok(it.saturating_sub(self.reader().summary_bytes(None)?)))
            .transpose()
    }

    async fn commit(&self, transaction: Transaction) -> Result<(), Refused> {
        if !transaction.writes.is_empty() {
            self.propose(CommitEntries(transaction)).await?;
        }
        Ok(())
    }
}

/// Returns whether a pass was due. `full_at` is the size of the events that are expected to fill one.
async fn run_due_pass(
    leadership: &Leadership,
    lag: &SummaryLag,
    full_at: &mut u64,
) -> Result<bool, Refused> {
    let _guard = leadership.state.summarizing.lock().await;
    let (kept, is_new) = load_progress(leadership).await?;
    let (context, bounds) = (&leadership.context, leadership.reader().bounds());
    let next = kept.iter().map(|it| it.1.next).fold(bounds.next, Ord::min);
    let first = leadership
        .read(move |reader| reader.events(next, 1, 1))
        .await?;
    let wait = first
        .first()
        .map(|it| leadership.now().since(it.header.enqueued_at));
    lag.set(wait.unwrap_or_default());
    let room = leadership.room_under_ceiling().map_err(storage_error)?;
    if next == bounds.next || context.hub.space().refuses_events || room == Some(0) {
        return Ok(false);
    }
    let settings = leadership.settings().ok_or(Refused::Unknown)?;
    let retention = &settings.configuration.retention;
    let reader = leadership.reader();
    let waiting = kept
        .iter()
        .map(|it| reader.unsummarized_bytes(&it.1))
        .fold(0, Ord::max);
    // A limit on the size does not wait for the cursor, and neither do full disks, so a pass must come well before them.
    let retained = context.hub.space().is_low.then(|| reader.event_bytes());
    let limit = room
        .into_iter()
        .chain(retained)
        .fold(retention.size_limit(Level::NEWEST), Ord::min);
    let is_due = is_new
        || waiting >= (*full_at).min(limit / 4)
        || wait.is_none_or(|it| it >= MAX_WAIT.min(retention.age / 2));
    if is_due {
        let share = run_pass(leadership, kept).await? as f64 / SummaryPass::MAX_READINGS as f64;
        *full_at = match share < 1.0 {
            true => ((waiting.max(1) as f64 / share) as u64).min(MAX_WAITING_BYTES),
            false => 0,
        };
    }
    Ok(is_due)
}

/// Returns the kept measurements, and whether one has just begun. Stores their progress if it is new or has a new loss.
async fn load_progress(leadership: &Leadership) -> Result<(Kept, bool), Refused> {
    let definitions = leadership.context.definitions();
    let gaps = leadership.read(Reader::gaps_from_start).await?;
    let gaps = leadership.context.with_initial_gap(gaps);
    let found = leadership.read(move |reader| {
        let found = definitions.kept().map(|(name, measurement, keep)| {
            let stored = reader.stored_progress(keep.id)?;
            let current = reader.summary_progress((measurement, keep), &gaps)?;
            Ok((name.to_owned(), measurement.clone(), stored, current))
        });
        found.collect::<Result<Vec<_>, _>>()
    });
    let (mut kept, mut is_new) = (Kept::new(), false);
    for (name, measurement, stored, (progress, lost)) in found.await? {
        is_new |= stored.is_none();
        if stored.as_ref() != Some(&progress) {
            leadership.commit(progress.save()).await?;
        }
        if lost > 0 {
            let (hub, reason) = (
                leadership.context.hub.label(),
                "events were deleted before they were summarized",
            );
            tracing::error!(%hub, measurement = name, lost, "{reason}");
            leadership.context.record_loss(Loss {
                recipient: Recipient::Measurement(&name),
                cause: "retention",
                count: lost,
                reason,
            });
        }
        kept.push((measurement, progress));
    }
    Ok((kept, is_new))
}

/// Returns the number of readings. This is not background work: it must keep up with the devices, like a route.
async fn run_pass(leadership: &Leadership, kept: Kept) -> Result<usize, Refused> {
    let context = &leadership.context;
    let _permit = context.summary_permits.acquire().await;
    let decoders = context.definitions().decoders.clone();
    let mut pass = Box::new(SummaryPass::new(leadership.reader(), kept, decoders));
    let mut has_more = true;
    while has_more {
        (has_more, pass) = leadership.read(move |_| Ok((pass.step()?, pass))).await?;
    }
    let (count, readings) = (context.partition_count(), pass.readings());
    let progress = pass.progress();
    let batches = leadership.read(move |_| pass.into_batches(count)).await?;
    for (partition, batch) in batches {
        let request = MergeSummaries(Box::new(batch));
        if partition == leadership.partition() {
            request.serve(leadership).await?;
        } else {
            Box::pin(ask::try_leader(
                context,
                partition,
                request,
                NODE_REQUEST_TIMEOUT,
            ))
            .await?;
        }
    }
    leadership.commit(progress).await.map(|()| readings)
}

async fn sweep(
    leadership: &Leadership,
    rules: &AlarmRules,
    now: Option<Timestamp>,
) -> Result<(), Refused> {
    leadership.barrier().await?;
    let mut sweep = Box::new(SummarySweep::new(rules, now));
    loop {
        let guard = leadership.state.summarizing.lock().await;
        let started_at = Instant::now();
        let deletions;
        (deletions, sweep) = leadership
            .read(move |reader| Ok((sweep.step(reader)?, sweep)))
            .await?;
        let Some(deletions) = deletions else {
            return Ok(());
        };
        let elapsed = started_at.elapsed();
        leadership.commit(deletions).await?;
        drop(guard);
        leadership.budget().spend(elapsed).await;
    }
}

impl ServeAtLeader for MergeSummaries {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership.barrier().await?;
        let decoders = leadership.context.definitions().decoders.clone();
        let merged = leadership.read(move |reader| reader.merge_summaries(*self.0, decoders));
        for transaction in merged.await? {
            leadership.commit(transaction).await?;
        }
        Ok(())
    }
}

impl ServeAtLeader for ReadSummaryStatus {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership.barrier().await?;
        leadership
            .read(move |reader| reader.summary_status(self.0))
            .await
    }
}

impl ServeAtLeader for ForgetSummaries {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        timeout(Self::TIME_LIMIT, Box::pin(forget(leadership, Arc::new(self)))).await.map_err(|_| {
            let reason = "not all summaries are erased yet, because the events are still being summarized: repeat the request";
            Refused::rejected(ErrorCode::GenericConflict, reason)
        })?
    }
}

/// First summarizes the events that have arrived, whose readings would otherwise return.
async fn forget(leadership: &Leadership, request: Arc<ForgetSummaries>) -> Result<u64, Refused> {
    leadership.barrier().await?;
    let _guard = leadership.state.summarizing.lock().await;
    let end = leadership.reader().bounds().next;
    loop {
        let (mut kept, _) = load_progress(leadership).await?;
        kept.retain(|it| it.1.keep.id == request.keep.id);
        match kept.first() {
            None => return Err(Refused::NotLeader(None)),
            Some((_, progress)) if progress.next >= end => break,
            Some(_) => run_pass(leadership, kept).await?,
        };
    }
    let (mut cursor, mut total) = (Vec::new(), 0);
    loop {
        let request = Arc::clone(&request);
        let found = leadership.read(move |reader| {
            let found = reader.erase_summaries(
                (&request.keep, &request.device),
                &request.times,
                &mut cursor,
            )?;
            Ok(found.map(|it| (it, cursor)))
        });
        let Some(((transaction, count), next)) = found.await? else {
            return Ok(total);
        };
        leadership.commit(transaction).await?;
        (cursor, total) = (next, total + count as u64);
    }
}
