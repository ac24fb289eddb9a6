//! Watches a rollout's successful targets for regressions during the soak, the observation period after a wave.
//!
//! A leader checks them before each report to the coordinator, so that the counts that start the next wave include
//! every committed failure. A new leader first scans the job's records, a page per report.

use std::sync::Arc;
use std::time::Duration;

use roost_model::job::{JobShare, TargetRecord};
use roost_model::{Identity, Timestamp};
use roost_partition::{ChangeFeed, PartitionError, Reader, TargetStep};
use tokio::time::Instant;

use super::failures::FailureCheck;
use super::soak_end::{Inputs, WaveCheck};
use crate::leader::lost_sessions::held_at_edges;
use crate::leader::{Leadership, ServeAtLeader};
use crate::wire::error::{Refused, storage_error};
use crate::wire::jobs::CheckSoakEnd;
use crate::wire::request::Answer;

/// Partitions are not notified when a job completes, so a watcher is dropped after this time without a check.
pub(super) const WATCHER_IDLE_TIMEOUT: Duration = Duration::from_secs(60);
const SCAN_RECORDS: usize = 8192;
const FAILURES_PER_ENTRY: usize = 1024;
/// Shorter than the coordinator's timeout. An edge that misses it is asked again in the next step.
const EDGE_TIMEOUT: Duration = Duration::from_secs(1);

/// Watches one rollout's targets in one partition.
#[derive(Debug)]
pub(super) struct Watcher {
    check: Arc<FailureCheck>,
    /// `None` if the rollout has nothing to watch.
    feed: Option<ChangeFeed>,
    /// Where the scan of the records resumes; `None` once it is complete.
    cursor: Option<Vec<u8>>,
    checked_at: Instant,
    opened_at: Timestamp,
    /// The check at the end of a soak, with its wave and, except in the last wave, the job's revision.
    end_check: Option<((u32, Option<u64>), WaveCheck)>,
}

/// Fails this partition's soaking targets that have regressed. Returns whether all of them have been checked.
pub(super) async fn check(leadership: &Leadership, share: JobShare) -> Result<bool, Refused> {
    let is_open_rollout = share.directive.wave > 0 && share.directive.mode.is_open();
    if !is_open_rollout {
        return Ok(true);
    }
    let mut watchers = leadership.state.jobs.watchers.lock().await;
    // An error or a cancellation drops the watcher, and the next watcher's scan finds the changes that were lost with
    // the feed.
    let mut watcher = match watchers.remove(&share.number) {
        Some(watcher) => watcher,
        None => Watcher::open(leadership, &share)?,
    };
    if watcher.feed.is_some() {
        watcher = watcher.fail_regressed(leadership, &share).await?;
    }
    watcher.checked_at = Instant::now();
    let is_complete = watcher.cursor.is_none();
    watchers.insert(share.number, watcher);
    Ok(is_complete)
}

impl ServeAtLeader for CheckSoakEnd {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership.barrier().await?;
        let mut watchers = leadership.state.jobs.watchers.lock().await;
        let share = leadership.reader().job_share(&self.id);
        let share = share.map_err(storage_error)?.filter(|share| {
            (share.number, share.directive.wave) == (self.number, self.wave)
                && share.directive.mode.is_open()
        });
        let Some(share) = share else {
            return Ok(false);
        };
        let watcher = match watchers.remove(&share.number) {
            Some(watcher) => watcher,
            None => Watcher::open(leadership, &share)?,
        };
        let checked = watcher.check_end(leadership, &share, self.revision);
        let (watcher, is_complete) = Box::pin(checked).await?;
        watchers.insert(share.number, watcher);
        Ok(is_complete)
    }
}

/// Fails targets that had succeeded. Returns whether all steps were applied.
async fn commit_failures(
    leadership: &Leadership,
    share: &JobShare,
    steps: &[TargetStep],
) -> Result<bool, Refused> {
    let mut is_applied = true;
    for steps in steps.chunks(FAILURES_PER_ENTRY) {
        let applied = leadership
            .propose_steps(share, [None, None], steps.to_vec())
            .await?;
        is_applied &= !applied.contains(&false);
    }
    if !steps.is_empty() {
        let hub = leadership.context.hub.label();
        tracing::warn!(%hub, job = %share.id, devices = steps.len(), "devices have failed during a rollout's soak");
    }
    Ok(is_applied)
}

/// Drops the watchers of jobs that the coordinator no longer asks about.
pub(super) async fn drop_idle_watchers(leadership: &Leadership) {
    let mut watchers = leadership.state.jobs.watchers.lock().await;
    watchers.retain(|_, watcher| watcher.checked_at.elapsed() < WATCHER_IDLE_TIMEOUT);
    let mut checks = leadership.state.jobs.failure_checks.lock();
    checks.retain(|number, _| watchers.contains_key(number));
}

impl Watcher {
    fn open(leadership: &Leadership, share: &JobShare) -> Result<Self, Refused> {
        let reader = leadership.reader();
        let spec = reader.job_share_spec(&share.id).map_err(storage_error)?;
        let spec = spec.ok_or(Refused::Unknown)?;
        let check = Arc::new(FailureCheck::new(share, spec)?);
        let rollout = &check.rules.rollout;
        if rollout.succeed_when.is_some() {
            let mut checks = leadership.state.jobs.failure_checks.lock();
            checks.insert(share.number, Arc::clone(&check));
        }
        let is_needed =
            rollout.succeed_when.is_some() && (rollout.waves.len() > 1 || rollout.soak_seconds > 0);
        Ok(Self {
            check,
            feed: is_needed.then(|| reader.follow_changes(false)),
            cursor: is_needed.then(Vec::new),
            checked_at: Instant::now(),
            opened_at: leadership.now(),
            end_check: None,
        })
    }

    async fn fail_regressed(
        mut self,
        leadership: &Leadership,
        share: &JobShare,
    ) -> Result<Self, Refused> {
        self.check.refresh(leadership).await?;
        let now = leadership.now();
        let current = share.clone();
        let found = leadership.read(move |reader| {
            let candidates = self.candidates(reader, &current, now)?;
            let steps = self.check.steps(reader, &candidates, now)?;
            Ok((self, steps))
        });
        let (mut watcher, steps) = found.await?;
        if !commit_failures(leadership, share, &steps).await? {
            watcher.cursor = Some(Vec::new());
        }
        Ok(watcher)
    }

    /// Makes one step of the check at the end of a soak. Also returns whether that check is complete.
    async fn check_end(
        mut self,
        leadership: &Leadership,
        share: &JobShare,
        revision: u64,
    ) -> Result<(Self, bool), Refused> {
        self.check.refresh(leadership).await?;
        let wave = share.directive.wave;
        let is_last_wave = self.check.rules.rollout.is_last_wave(wave);
        let key = (wave, (!is_last_wave).then_some(revision));
        let started = self.end_check.take().filter(|(started, _)| *started == key);
        let mut end_check = started.map_or_else(WaveCheck::default, |(_, check)| check);
        let now = leadership.now();
        let current = share.clone();
        let found = leadership.read(move |reader| {
            let inputs = Inputs {
                reader,
                check: &self.check,
                share: &current,
                now,
                watched_since: self.opened_at,
            };
            let findings = end_check.step(&inputs)?;
            let is_scanned = end_check.is_scanned(&inputs);
            Ok((self, end_check, findings, is_scanned))
        });
        let (mut watcher, mut end_check, findings, is_scanned) = found.await?;
        commit_failures(leadership, share, &findings.failures).await?;
        end_check.pass(&held_at_edges(leadership, findings.sessions, EDGE_TIMEOUT).await);
        let is_complete = is_scanned && end_check.is_decided();
        watcher.end_check = Some((key, end_check));
        Ok((watcher, is_complete))
    }

    /// Returns the soaking targets that have changed, and those on the scan's next page.
    fn candidates(
        &mut self,
        reader: &Reader,
        share: &JobShare,
        now: Timestamp,
    ) -> Result<Vec<(Identity, TargetRecord)>, PartitionError> {
        let Some(feed) = &self.feed else {
            return Ok(Vec::new());
        };
        let mut identities = feed.take(usize::MAX);
        if feed.take_overflow() {
            self.cursor = Some(Vec::new());
        }
        let is_soaking = |record: &TargetRecord| self.check.is_soaking(share, record, now);
        if let Some(after) = self.cursor.take() {
            let (page, cursor) =
                reader.filter_targets(&share.id, &after, SCAN_RECORDS, is_soaking)?;
            self.cursor = cursor;
            identities.extend(page);
            identities.sort();
            identities.dedup();
        }
        let mut candidates = Vec::new();
        for identity in identities {
            let record = reader.target_record(&share.id, &identity)?;
            candidates.extend(record.filter(is_soaking).map(|record| (identity, record)));
        }
        Ok(candidates)
    }
}
