//! The coordinator's decisions: when a job starts and ends, and how many targets each partition may start.
//!
//! That number is the partition's allowance, and the partition never exceeds it. The coordinator reassigns unused
//! allowance only after every partition has confirmed the current revision. So a rollout without a coordinator stalls,
//! but never starts too many targets.

use super::control::{Job, JobEnd, JobPhase};
use super::rollout::{AbortAction, Rollout};
use super::share::{JobCounts, ShareReport};
use super::soak::SoakEndCheck;
use super::spec::JobSpec;
use crate::time::Timestamp;

/// How far ahead of the rate limit's schedule a start may be granted, in microseconds.
const PACING_LEAD: u64 = 1_000_000;
const MICROS_PER_MINUTE: u64 = 60_000_000;

impl Job {
    /// Returns the job's next state, if it has to change. `reports` has one entry per partition, or is empty for a
    /// queued job.
    pub fn advance(&self, spec: &JobSpec, reports: &[ShareReport], now: Timestamp) -> Option<Job> {
        self.advance_after_check(spec, reports, SoakEndCheck::NotNeeded, now)
    }

    /// Like [`Job::advance`], but a wave, and the job, end only once `check` is complete. The check must have been made
    /// before the reports, and only if [it was due](Job::is_soak_end_check_due).
    pub fn advance_after_check(
        &self,
        spec: &JobSpec,
        reports: &[ShareReport],
        check: SoakEndCheck,
        now: Timestamp,
    ) -> Option<Job> {
        if reports
            .iter()
            .any(|report| report.directive.revision != self.revision)
        {
            return None;
        }
        let counts: JobCounts = reports.iter().map(|report| report.counts).sum();
        let is_selected = reports.iter().all(|report| report.is_selected);
        let mut next = self.clone();
        match self.phase {
            // A job that was due when it was created does not wait for a clock that has been set back since.
            JobPhase::Queued if now.max(self.created_at) >= spec.start_at => {
                next.phase = JobPhase::Running
            }
            JobPhase::Running
                if is_selected && counts.unfinished() == 0 && !spec.is_continuous() =>
            {
                next.complete_after_soak(spec, counts, check, now);
            }
            JobPhase::Running if now >= spec.end_at() => {
                next.end(JobPhase::Ending(JobEnd::Expired), now)
            }
            JobPhase::Running if is_selected && !self.is_paused => {
                if let Some(rollout) = &spec.rollout {
                    next.advance_rollout(rollout, reports, counts, check, now);
                }
            }
            JobPhase::Ending(end) if counts.unfinished() == 0 => {
                next.end(JobPhase::Ended(end), now)
            }
            _ => {}
        }
        (next != *self).then_some(Job {
            revision: self.revision + 1,
            counts,
            ..next
        })
    }

    /// Returns whether a soak may have ended. In the last wave, each target's soak ends at its own time.
    pub fn is_soak_end_check_due(&self, rollout: &Rollout, now: Timestamp) -> bool {
        let has_soaked = self.soak_until.is_some_and(|end| end <= now);
        self.phase == JobPhase::Running && (has_soaked || rollout.is_last_wave(self.wave + 1))
    }

    /// Completes a job whose targets have all finished, unless the check at the end of their soak is outstanding.
    fn complete_after_soak(
        &mut self,
        spec: &JobSpec,
        counts: JobCounts,
        check: SoakEndCheck,
        now: Timestamp,
    ) {
        let is_checked = match check {
            SoakEndCheck::NotNeeded => true,
            SoakEndCheck::Pending => false,
            // A check from before the soak began may have missed the last target.
            SoakEndCheck::Complete => self.soak_until.is_some(),
        };
        let has_updated_targets = counts.succeeded > counts.untouched;
        match &spec.rollout {
            Some(rollout) if !is_checked && has_updated_targets && now < spec.end_at() => {
                self.soak_until
                    .get_or_insert(now.saturating_add(rollout.soak()));
            }
            _ => self.end(JobPhase::Ended(JobEnd::Completed), now),
        }
    }

    fn advance_rollout(
        &mut self,
        rollout: &Rollout,
        reports: &[ShareReport],
        counts: JobCounts,
        check: SoakEndCheck,
        now: Timestamp,
    ) {
        let limit = |wave: u32| rollout.wave_limit(wave as usize, counts.total());
        let has_wave_ended = counts.running == 0 && counts.started >= limit(self.wave);
        if self.abort_if_failing(rollout, counts, has_wave_ended, now) {
            return;
        }
        if has_wave_ended {
            let soak_end = now.saturating_add(rollout.soak());
            if now < *self.soak_until.get_or_insert(soak_end) || check == SoakEndCheck::Pending {
                return;
            }
            let reason = format!(
                "wave {} has ended, and the rollout is manual",
                self.wave + 1
            );
            self.soak_until = None;
            // With few targets, several percentages may round to the same count.
            while counts.started >= limit(self.wave) {
                self.wave += 1;
            }
            if rollout.manual {
                // Cannot fail: the job is running.
                let _ = self.pause(reason);
                return;
            }
        }
        self.distribute(rollout, reports, limit(self.wave), now);
    }

    fn abort_if_failing(
        &mut self,
        rollout: &Rollout,
        counts: JobCounts,
        has_wave_ended: bool,
        now: Timestamp,
    ) -> bool {
        let Some(abort) = rollout.abort else {
            return false;
        };
        let since_resume =
            |count: fn(&JobCounts) -> u64| count(&counts).saturating_sub(count(&self.baseline));
        let failed = since_resume(JobCounts::failed_after_start);
        // A target that succeeded before the resume can still fail during the wait between waves.
        let ended = since_resume(JobCounts::ended_after_start).max(failed);
        let has_enough_results = ended >= abort.min_devices || has_wave_ended;
        if !has_enough_results || failed as f64 * 100.0 <= abort.failed_percent * ended as f64 {
            return false;
        }
        let reason = format!(
            "{failed} of {ended} devices have failed, more than {}%",
            abort.failed_percent
        );
        match abort.action {
            // Cannot fail: the job is running.
            AbortAction::Pause => drop(self.pause(reason)),
            AbortAction::Cancel => {
                self.reason = Some(reason);
                self.end(JobPhase::Ending(JobEnd::Aborted), now);
            }
        }
        true
    }

    /// Reclaims unused allowances, and distributes the starts that the wave and rate limits permit in proportion to
    /// demand.
    fn distribute(
        &mut self,
        rollout: &Rollout,
        reports: &[ShareReport],
        limit: u64,
        now: Timestamp,
    ) {
        let allocated =
            |report: &ShareReport| report.directive.allowance.max(report.counts.started);
        let requested = |report: &ShareReport| report.counts.started.saturating_add(report.demand);
        let shortfall = |report: &ShareReport| requested(report).saturating_sub(allocated(report));
        let mut total_shortfall: u64 = reports.iter().map(shortfall).sum();
        let free = limit.saturating_sub(reports.iter().map(allocated).sum());
        let mut grant = self.pace(rollout, free.min(total_shortfall), now);
        // Rounding favours the first partition, so rotate the order.
        let first = (self.revision % reports.len().max(1) as u64) as usize;
        for index in (first..reports.len()).chain(0..first) {
            let report = &reports[index];
            let part = grant
                .saturating_mul(shortfall(report))
                .div_ceil(total_shortfall.max(1))
                .min(shortfall(report));
            grant -= part;
            total_shortfall -= shortfall(report);
            if let Some(allowance) = self.allowances.get_mut(index) {
                *allowance = allocated(report).min(requested(report)) + part;
            }
        }
    }

    /// Consumes up to `requested` starts from the rate limit and returns the number granted.
    fn pace(&mut self, rollout: &Rollout, requested: u64, now: Timestamp) -> u64 {
        let Some(rate) = rollout.rate_per_minute.filter(|_| requested > 0) else {
            return requested;
        };
        let now = now.as_millis().saturating_mul(1000);
        let interval = MICROS_PER_MINUTE.div_ceil(u64::from(rate.max(1)));
        // Permit starts scheduled within `PACING_LEAD`. Clamp `paced_until` in case the clock was set back.
        let horizon = now.saturating_add(PACING_LEAD);
        self.paced_until = self.paced_until.min(horizon.saturating_add(interval));
        let from = self.paced_until.max(now);
        let permitted = horizon.saturating_sub(from).div_ceil(interval);
        let granted = permitted.min(requested);
        if granted > 0 {
            self.paced_until = from + granted * interval;
        }
        granted
    }
}
