//! Watches a rollout's successful targets for regressions during the soak, the observation period after a wave.
//!
//! A leader checks them before each report to the coordinator, so that the counts that start the next wave include
//! every committed failure. A new leader first scans the job's records, a page per report.

use std::sync::Arc;
use std::time::Duration;

use roost_model::job::{JobShare, TargetRecord};
use roost_model::{Identity, Timestamp};
use roost_partition::{ChangeFeed, PartitionError, Reader};
use tokio::time::Instant;

use super::failures::FailureCheck;
use crate::leader::Leadership;
use crate::wire::error::{Refused, storage_error};

/// Partitions are not notified when a job completes, so a watcher is dropped after this time without a check.
pub(super) const WATCHER_IDLE_TIMEOUT: Duration = Duration::from_secs(60);
const SCAN_RECORDS: usize = 8192;
const FAILURES_PER_ENTRY: usize = 1024;

/// Watches one rollout's targets in one partition.
#[derive(Debug)]
pub(super) struct Watcher {
    check: Arc<FailureCheck>,
    /// `None` if the rollout has nothing to watch.
    feed: Option<ChangeFeed>,
    /// Where the scan of the records resumes; `None` once it is complete.
    cursor: Option<Vec<u8>>,
    checked_at: Instant,
}

/// Fails this partition's soaking targets that have regressed. Returns whether all of them have been checked.
pub(super) async fn check(leadership: &Leadership, share: JobShare) -> Result<bool, Refused> {
    let is_open_rollout = share.directive.wave > 0 && share.directive.mode.is_open();
    if !is_open_rollout || !leadership.context.has_rollout_rules() {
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
        for steps in steps.chunks(FAILURES_PER_ENTRY) {
            let applied = leadership
                .propose_steps(share, [None, None], steps.to_vec())
                .await?;
            if applied.contains(&false) {
                watcher.cursor = Some(Vec::new());
            }
        }
        if !steps.is_empty() {
            let hub = leadership.context.hub.label();
            tracing::warn!(%hub, job = %share.id, devices = steps.len(), "devices have failed during a rollout's soak");
        }
        Ok(watcher)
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
