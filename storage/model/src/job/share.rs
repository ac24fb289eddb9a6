//! A partition's share of a job, and its messages to and from the coordinator, which controls the job for the hub.

use bincode::{Decode, Encode};

use super::spec::{JobId, JobKind};

/// The numbers of targets by their state.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct JobCounts {
    pub pending: u64,
    /// Includes targets waiting for a retry.
    pub running: u64,
    pub succeeded: u64,
    pub failed: u64,
    pub canceled: u64,
    /// Targets with at least one attempt. Superseded targets are excluded, so that others replace them in their wave.
    pub started: u64,
    /// Targets that succeeded without an attempt, because `succeedWhen` was already true.
    pub untouched: u64,
}

/// The coordinator's instruction to one partition.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct Directive {
    /// A directive is ignored unless its revision is higher than the current one.
    pub revision: u64,
    pub mode: ShareMode,
    /// How many targets the partition may have started in all.
    pub allowance: u64,
    /// The current wave, from 1; 0 without a rollout.
    pub wave: u32,
}

/// What a partition does with its targets. Variants are encoded by position: append only.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub enum ShareMode {
    /// No new targets start; running targets continue.
    #[default]
    Hold,
    Run,
    /// Unfinished targets are canceled.
    Cancel,
    /// Unfinished targets fail, because the job's time limit was reached.
    Expire,
}

/// A job's row in one partition.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct JobShare {
    pub id: JobId,
    /// The job's [number](super::Job::number).
    pub number: u64,
    pub kind: JobKind,
    pub is_continuous: bool,
    /// Whether the job hands out links to files.
    pub has_links: bool,
    pub directive: Directive,
    /// The key after which target selection resumes; `None` once complete.
    pub cursor: Option<Vec<u8>>,
    pub counts: JobCounts,
}

/// A partition leader's progress report to the coordinator.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct ShareReport {
    pub directive: Directive,
    /// Whether the counts are complete: all targets are selected, and no target in its soak period (the wait between
    /// waves) has reported properties that are still unchecked.
    pub is_selected: bool,
    pub counts: JobCounts,
    /// Pending targets that could start now, among those that the leader has scanned.
    pub demand: u64,
}

impl JobCounts {
    pub fn total(&self) -> u64 {
        self.unfinished() + self.succeeded + self.failed + self.canceled
    }

    /// Returns how many started targets have an outcome. Only valid until the job is cancelled.
    pub(super) fn ended_after_start(&self) -> u64 {
        self.started.saturating_sub(self.running)
    }

    /// Returns how many started targets have failed. Only valid until the job is cancelled.
    pub(super) fn failed_after_start(&self) -> u64 {
        let succeeded = self.succeeded.saturating_sub(self.untouched);
        self.ended_after_start().saturating_sub(succeeded)
    }

    pub fn unfinished(&self) -> u64 {
        self.pending + self.running
    }
}

impl std::iter::Sum for JobCounts {
    fn sum<I: Iterator<Item = Self>>(all: I) -> Self {
        all.fold(Self::default(), |sum, counts| Self {
            pending: sum.pending + counts.pending,
            running: sum.running + counts.running,
            succeeded: sum.succeeded + counts.succeeded,
            failed: sum.failed + counts.failed,
            canceled: sum.canceled + counts.canceled,
            started: sum.started + counts.started,
            untouched: sum.untouched + counts.untouched,
        })
    }
}

impl ShareMode {
    /// Returns whether targets may still be added and started, now or later.
    pub fn is_open(self) -> bool {
        matches!(self, Self::Hold | Self::Run)
    }
}

impl JobShare {
    /// Returns whether the partition has nothing left to do for the job.
    pub fn is_done(&self) -> bool {
        let may_gain_targets =
            self.directive.mode.is_open() && (self.cursor.is_some() || self.is_continuous);
        self.counts.unfinished() == 0 && !may_gain_targets
    }

    /// Returns how many more targets may start.
    pub fn room(&self) -> u64 {
        match self.directive.mode {
            ShareMode::Run => self.directive.allowance.saturating_sub(self.counts.started),
            _ => 0,
        }
    }
}
