//! Runs a partition's share of each job: the targets that live in that partition.
//!
//! ```text
//!  change feed ───┐
//!  due targets ───┼─► examine ─► steps ─► log ─► calls ─► their results ─► log
//!  scans ─────────┘      └─► ready queue, until the coordinator allows more starts
//! ```
//!
//! A runner is the task that runs one share. It keeps at most a few pages of targets in memory. All its state can be
//! rebuilt from the tables, so after an error or a leader change a new runner starts by scanning the unfinished
//! targets.

mod batch;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use roost_model::job::{JobShare, TargetRecord};
use roost_model::{Identity, Timestamp};
use roost_partition::{AddTargets, ChangeFeed, JobOperation, Reader};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep};

use super::RESTART_BACKOFF;
use super::call::CallResult;
use super::conflicts::Conflicts;
use super::rules::Rules;
use super::selection::PAGE_TARGETS;
use super::soak::{WATCHER_IDLE_TIMEOUT, drop_idle_watchers};
use crate::leader::Leadership;
use crate::wire::error::{Refused, storage_error};

const IDLE_INTERVAL: Duration = Duration::from_millis(100);
/// Limits per log entry: the number of targets, and the total size of their twin updates.
const BATCH_TARGETS: usize = 256;
const BATCH_BYTES: usize = 256 << 10;
/// Limits per job and partition: ready targets kept in memory, and calls in flight.
const MAX_READY: usize = 1024;
const MAX_CALLS: usize = 1024;
/// Before a paced scan repeats, it waits this multiple of the time that the previous scan took.
const SCAN_DELAY_FACTOR: u32 = 10;
/// The minimum time between two scans of the running targets for a `succeedWhen` that needs polling.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Scans for due targets overlap by this time, because clocks may be set back a little.
const CLOCK_OVERLAP: Duration = Duration::from_secs(60);

struct Runner {
    leadership: Leadership,
    rules: Arc<Rules>,
    conflicts: Arc<Conflicts>,
    share: JobShare,
    feed: Option<ChangeFeed>,
    /// Pending targets that could start when they were examined.
    ready: VecDeque<Identity>,
    pending: Scan,
    running: Scan,
    /// Finds devices that now match a continuous job but that the change feed missed.
    joining: Scan,
    /// When to rescan the pending targets.
    recheck_at: Option<Timestamp>,
    /// A lower bound on the due times of all running targets.
    due_from: Timestamp,
    calls: JoinSet<(Identity, TargetRecord, CallResult)>,
    /// The targets whose calls are in flight, or whose results are not yet committed.
    calling: BTreeSet<Identity>,
    /// Whether the hub's rate limit has held back a target in this round.
    is_throttled: bool,
}

/// A scan that is done page by page.
#[derive(Debug, Default)]
struct Scan {
    cursor: Option<Vec<u8>>,
    /// Whether another scan is requested.
    is_requested: bool,
    /// The time that the latest scan spent on its pages.
    busy_time: Duration,
    ended: Option<Instant>,
}

/// Leader task: keeps one runner for each share with work left.
pub(crate) async fn run_shares(leadership: Leadership) {
    let mut directives = leadership.state.jobs.directives.subscribe();
    let mut tasks = JoinSet::new();
    let mut runners = BTreeMap::<u64, AbortHandle>::new();
    loop {
        runners.retain(|_, task| !task.is_finished());
        let shares = leadership.read(Reader::open_job_shares).await;
        for share in shares.iter().flatten() {
            runners
                .entry(share.number)
                .or_insert_with(|| tasks.spawn(run_share(leadership.clone(), share.clone())));
        }
        drop_idle_watchers(&leadership).await;
        tokio::select! {
            biased;
            Some(_) = tasks.join_next() => {}
            _ = directives.changed() => {}
            () = sleep(RESTART_BACKOFF), if shares.is_err() => {}
            () = sleep(WATCHER_IDLE_TIMEOUT) => {}
        }
    }
}

async fn run_share(leadership: Leadership, share: JobShare) {
    let id = share.id.clone();
    let number = share.number;
    let result = async { Runner::open(leadership.clone(), share).await?.run().await }.await;
    leadership.state.jobs.demand.lock().remove(&number);
    if let Err(refused) = result {
        let work = format!("running the job {id}");
        leadership.back_off(&work, &refused).await;
    }
}

impl Runner {
    async fn open(leadership: Leadership, share: JobShare) -> Result<Runner, Refused> {
        let id = share.id.clone();
        let spec = leadership
            .read(move |reader| reader.job_share_spec(&id))
            .await?;
        let rules = Rules::new(spec.ok_or(Refused::Unknown)?)?;
        let needs_connection = rules.spec.needs_connection();
        let feed = (needs_connection || share.is_continuous)
            .then(|| leadership.reader().follow_changes(needs_connection));
        leadership.barrier().await?;
        leadership
            .state
            .jobs
            .runners_started
            .fetch_add(1, Ordering::SeqCst);
        let mut runner = Runner {
            leadership,
            conflicts: Arc::new(Conflicts::new(&share, &rules.spec)),
            rules: Arc::new(rules),
            share,
            feed,
            ready: VecDeque::new(),
            pending: Scan::default(),
            running: Scan::default(),
            joining: Scan::default(),
            recheck_at: None,
            due_from: Timestamp(0),
            calls: JoinSet::new(),
            calling: BTreeSet::new(),
            is_throttled: false,
        };
        runner.request_all_scans();
        Ok(runner)
    }

    async fn run(mut self) -> Result<(), Refused> {
        let mut directives = self.leadership.state.jobs.directives.subscribe();
        while self.refresh()? {
            let started_at = Instant::now();
            let made_progress = self.round().await?;
            self.leadership
                .state
                .jobs
                .demand
                .lock()
                .insert(self.share.number, self.ready.len() as u64);
            let is_throttled = std::mem::take(&mut self.is_throttled);
            if made_progress && !is_throttled {
                self.leadership.budget().spend(started_at.elapsed()).await;
                continue;
            }
            tokio::select! {
                biased;
                Some(result) = self.calls.join_next() => {
                    self.commit_results(vec![result.map_err(|_| Refused::Unknown)?]).await?;
                }
                _ = directives.changed() => {}
                () = sleep(IDLE_INTERVAL) => {}
            }
        }
        Ok(())
    }

    /// Reloads the share. Returns `false` once there is nothing left to do.
    fn refresh(&mut self) -> Result<bool, Refused> {
        let share = self
            .leadership
            .reader()
            .job_share(&self.share.id)
            .map_err(storage_error)?;
        let Some(share) = share.filter(|share| share.number == self.share.number) else {
            return Ok(false);
        };
        if share.directive.mode != self.share.directive.mode {
            self.running.is_requested = true;
            if !share.directive.mode.is_open() {
                self.pending = Scan::default();
                self.ready = VecDeque::new();
                self.pending.is_requested = true;
            }
        }
        self.share = share;
        Ok(!self.share.is_done())
    }

    /// Processes one page from each source of work. Returns `false` if there was no work.
    async fn round(&mut self) -> Result<bool, Refused> {
        let mode = self.share.directive.mode;
        // All targets are selected first, so that the job's own updates cannot change which devices it targets.
        if let Some(after) = self.share.cursor.clone().filter(|_| mode.is_open()) {
            return self.select(after, true).await.map(|_| true);
        }
        let mut made_progress = self.commit_results(Vec::new()).await?;
        if self.feed.as_ref().is_some_and(ChangeFeed::take_overflow) {
            self.request_all_scans();
        }
        if let Some(after) = self.joining.next_page(true).filter(|_| mode.is_open()) {
            let started_at = Instant::now();
            let cursor = self.select(after, false).await?;
            self.joining.advance(cursor, started_at);
            made_progress = true;
        }
        let changed = self.feed.as_ref().map(|feed| feed.take(self.capacity()));
        let changed = changed.unwrap_or_default();
        made_progress |= !changed.is_empty();
        self.examine(changed).await?;
        made_progress |= self.examine_running().await?;
        let allowed_starts = usize::try_from(self.share.room()).unwrap_or(usize::MAX);
        let count = allowed_starts.min(self.capacity()).min(self.ready.len());
        let startable = Vec::from_iter(self.ready.drain(..count));
        made_progress |= count > 0;
        self.examine(startable).await?;
        Ok(self.examine_pending().await? || made_progress)
    }

    /// Adds a page of targets and returns the next cursor. Only the initial selection persists its cursor.
    async fn select(&mut self, after: Vec<u8>, is_first: bool) -> Result<Option<Vec<u8>>, Refused> {
        let rules = Arc::clone(&self.rules);
        let id = self.share.id.clone();
        let limit = self.leadership.budget().batch_size(PAGE_TARGETS);
        let page = self.leadership.read(move |reader| {
            let (mut found, cursor) = rules.selection.page(reader, &after, limit)?;
            found
                .retain(|target| is_first || matches!(reader.target_record(&id, target), Ok(None)));
            Ok((found, cursor))
        });
        let (identities, cursor) = page.await?;
        if is_first || !identities.is_empty() {
            self.add_targets(identities, cursor.clone().filter(|_| is_first))
                .await?;
            self.pending.is_requested = true;
        }
        Ok(cursor)
    }

    async fn add_targets(
        &self,
        identities: Vec<Identity>,
        cursor: Option<Vec<u8>>,
    ) -> Result<(), Refused> {
        let add = AddTargets {
            id: self.share.id.clone(),
            number: self.share.number,
            identities,
            cursor,
        };
        self.leadership
            .propose_batch(JobOperation::AddTargets(add))
            .await
            .map(drop)
    }

    /// Examines the running targets that are due, or else a page of a scan over all of them.
    async fn examine_running(&mut self) -> Result<bool, Refused> {
        let id = self.share.id.clone();
        let limit = self.capacity();
        let now = self.leadership.now();
        if limit == 0 || self.share.counts.running == 0 {
            return Ok(false);
        }
        let delay = POLL_INTERVAL.max(self.running.busy_time * SCAN_DELAY_FACTOR);
        self.running.is_requested |= self.running.ended.is_some_and(|at| at.elapsed() >= delay)
            && self.rules.conditions.needs_polling();
        let scan_cursor = self.running.next_page(false);
        let from = self.due_from;
        let started_at = Instant::now();
        let is_scan = scan_cursor.is_some();
        let page = self.leadership.read(move |reader| match scan_cursor {
            Some(after) => {
                reader.running_targets(&id, Timestamp(0)..=Timestamp::MAX, &after, limit)
            }
            None => reader.running_targets(&id, from..=now, &[], limit),
        });
        let (targets, cursor) = page.await?;
        if is_scan {
            self.running.advance(cursor, started_at);
        } else if targets.is_empty() {
            self.due_from = now.saturating_sub(CLOCK_OVERLAP);
        }
        Ok(self.examine(targets).await? || is_scan)
    }

    async fn examine_pending(&mut self) -> Result<bool, Refused> {
        let id = self.share.id.clone();
        let limit = self.capacity();
        let now = self.leadership.now();
        self.pending.is_requested |= self.recheck_at.take_if(|at| *at <= now).is_some();
        let is_open = self.share.directive.mode.is_open();
        let is_blocked =
            is_open && (self.ready.len() + limit > MAX_READY || self.rules.is_closed_for_all(now));
        if limit == 0 || is_blocked || self.share.counts.pending == 0 {
            return Ok(false);
        }
        let Some(after) = self.pending.next_page(is_open) else {
            return Ok(false);
        };
        let started_at = Instant::now();
        let (targets, cursor) = self
            .leadership
            .read(move |reader| reader.pending_targets(&id, &after, limit))
            .await?;
        let has_committed = self.examine(targets).await?;
        // Only pages that produced no work lengthen the delay before the next scan.
        self.pending.advance(
            cursor,
            if has_committed {
                Instant::now()
            } else {
                started_at
            },
        );
        Ok(true)
    }

    /// Returns how many targets can be examined at once, assuming that all of them start.
    fn capacity(&self) -> usize {
        let by_size = BATCH_BYTES / self.rules.spec.action.template().len().max(1);
        self.leadership
            .budget()
            .batch_size(by_size.clamp(1, BATCH_TARGETS))
            .min(MAX_CALLS.saturating_sub(self.calling.len()))
    }

    fn request_all_scans(&mut self) {
        self.pending.is_requested = true;
        self.running.is_requested = true;
        self.joining.is_requested = self.share.is_continuous && self.share.cursor.is_none();
    }

    fn schedule_recheck(&mut self, at: Timestamp) {
        self.recheck_at = Some(self.recheck_at.map_or(at, |earlier| earlier.min(at)));
    }
}

impl Scan {
    /// Returns the cursor of the next page, if a scan is in progress or may start.
    fn next_page(&mut self, is_paced: bool) -> Option<Vec<u8>> {
        let is_due = self
            .ended
            .is_none_or(|ended| ended.elapsed() >= self.busy_time * SCAN_DELAY_FACTOR);
        if self.cursor.is_none() && self.is_requested && (is_due || !is_paced) {
            *self = Scan {
                cursor: Some(Vec::new()),
                ..Scan::default()
            };
        }
        self.cursor.clone()
    }

    fn advance(&mut self, cursor: Option<Vec<u8>>, started_at: Instant) {
        self.busy_time += started_at.elapsed();
        self.ended = cursor.is_none().then(Instant::now);
        self.cursor = cursor;
    }
}
