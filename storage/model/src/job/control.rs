//! The hub-wide state of a job, and the operations that pause, resume and cancel it.

use bincode::{Decode, Encode};

use super::error::InvalidJob;
use super::share::{Directive, JobCounts, ShareMode};
use super::spec::{JobId, JobKind};
use crate::id::PartitionId;
use crate::time::Timestamp;

/// The state of a job. Every change raises `revision`.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Job {
    pub id: JobId,
    /// A serial number, higher than that of every earlier job in the hub, even after a restore.
    pub number: u64,
    pub kind: JobKind,
    pub created_at: Timestamp,
    pub revision: u64,
    pub phase: JobPhase,
    pub is_paused: bool,
    /// Why the job is paused or aborted.
    pub reason: Option<String>,
    pub ended_at: Option<Timestamp>,
    /// The number of targets in each state at the job's last change. They are final once the job has ended.
    pub counts: JobCounts,
    /// The index of the current wave.
    pub wave: u32,
    pub soak_until: Option<Timestamp>,
    /// How many targets each partition may start. Empty if the job is not a rollout, which means no limit.
    pub allowances: Vec<u64>,
    /// The time up to which the rate limit's budget is consumed, in microseconds.
    pub(super) paced_until: u64,
    /// The counts at the last resume, from which failures are counted.
    pub(super) baseline: JobCounts,
}

/// The stage of a job's life cycle. Variants are encoded by position: append only.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum JobPhase {
    /// Waiting for its start time; not yet sent to the partitions.
    Queued,
    Running,
    /// The job is stopping: the partitions cancel or fail their unfinished targets.
    Ending(JobEnd),
    Ended(JobEnd),
}

/// The reason why a job ended. Variants are encoded by position: append only.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum JobEnd {
    /// Every target has succeeded or failed.
    Completed,
    /// The time limit was reached.
    Expired,
    Cancelled,
    /// Too many targets have failed.
    Aborted,
}

/// The `state` of a job's `rolloutStatus`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "camelCase")]
pub enum RolloutState {
    Waiting,
    Running,
    Soaking,
    Paused,
    Aborted,
    Done,
}

impl Job {
    /// The `reason` that is recorded when a caller pauses a job. It is stored, so it must not change.
    pub const PAUSED_ON_REQUEST: &str = "paused on request";

    /// Creates a queued job. `partitions` is `Some` only for a rollout.
    pub fn new(
        id: JobId,
        number: u64,
        kind: JobKind,
        at: Timestamp,
        partitions: Option<u16>,
    ) -> Self {
        Self {
            id,
            number,
            kind,
            created_at: at,
            revision: 1,
            phase: JobPhase::Queued,
            is_paused: false,
            reason: None,
            ended_at: None,
            counts: JobCounts::default(),
            wave: 0,
            soak_until: None,
            allowances: vec![0; partitions.unwrap_or(0).into()],
            paced_until: 0,
            baseline: JobCounts::default(),
        }
    }

    pub fn has_ended(&self) -> bool {
        matches!(self.phase, JobPhase::Ended(_))
    }

    /// Returns the `status` string that SDKs expect.
    pub fn status(&self) -> &'static str {
        match self.phase {
            JobPhase::Queued => "queued",
            JobPhase::Running | JobPhase::Ending(JobEnd::Completed | JobEnd::Expired) => "running",
            JobPhase::Ended(JobEnd::Completed | JobEnd::Expired) => "completed",
            JobPhase::Ending(JobEnd::Cancelled) | JobPhase::Ended(JobEnd::Cancelled) => "cancelled",
            JobPhase::Ending(JobEnd::Aborted) | JobPhase::Ended(JobEnd::Aborted) => "failed",
        }
    }

    pub fn rollout_state(&self) -> RolloutState {
        match self.phase {
            JobPhase::Ending(JobEnd::Aborted) | JobPhase::Ended(JobEnd::Aborted) => {
                RolloutState::Aborted
            }
            JobPhase::Ending(_) | JobPhase::Ended(_) => RolloutState::Done,
            _ if self.is_paused => RolloutState::Paused,
            JobPhase::Queued => RolloutState::Waiting,
            JobPhase::Running if self.soak_until.is_some() => RolloutState::Soaking,
            JobPhase::Running => RolloutState::Running,
        }
    }

    /// Returns the directive for `partition`, or `None` before the job starts and after it ends.
    pub fn directive(&self, partition: PartitionId) -> Option<Directive> {
        let mode = match self.phase {
            JobPhase::Running if self.is_paused => ShareMode::Hold,
            JobPhase::Running => ShareMode::Run,
            JobPhase::Ending(JobEnd::Cancelled | JobEnd::Aborted) => ShareMode::Cancel,
            JobPhase::Ending(JobEnd::Expired) => ShareMode::Expire,
            JobPhase::Queued | JobPhase::Ending(JobEnd::Completed) | JobPhase::Ended(_) => {
                return None;
            }
        };
        let allowance = if self.allowances.is_empty() {
            u64::MAX
        } else {
            self.allowances
                .get(usize::from(partition.get()))
                .copied()
                .unwrap_or(0)
        };
        Some(Directive {
            revision: self.revision,
            mode,
            allowance,
            wave: if self.allowances.is_empty() {
                0
            } else {
                self.wave + 1
            },
        })
    }

    /// Stops new targets from starting. An already paused job keeps its reason.
    ///
    /// # Errors
    /// Fails if the job has ended.
    pub fn pause(&mut self, reason: impl Into<String>) -> Result<(), InvalidJob> {
        self.require_open("paused")?;
        if !self.is_paused {
            self.is_paused = true;
            self.reason = Some(reason.into());
            self.allowances.fill(0);
            self.revision += 1;
        }
        Ok(())
    }

    /// Resumes the job, with `counts` as the new baseline for the abort threshold.
    ///
    /// # Errors
    /// Fails if the job has ended.
    pub fn resume(&mut self, counts: JobCounts) -> Result<(), InvalidJob> {
        self.require_open("resumed")?;
        if self.is_paused {
            self.is_paused = false;
            self.reason = None;
            self.baseline = counts;
            self.revision += 1;
        }
        Ok(())
    }

    /// Cancels the job. A no-op if it is ending or has ended.
    pub fn cancel(&mut self, at: Timestamp) {
        match self.phase {
            JobPhase::Queued => self.end(JobPhase::Ended(JobEnd::Cancelled), at),
            JobPhase::Running => self.end(JobPhase::Ending(JobEnd::Cancelled), at),
            JobPhase::Ending(_) | JobPhase::Ended(_) => return,
        }
        self.revision += 1;
    }

    pub(super) fn end(&mut self, phase: JobPhase, at: Timestamp) {
        self.phase = phase;
        self.is_paused = false;
        self.soak_until = None;
        self.reason.take_if(|_| {
            !matches!(
                phase,
                JobPhase::Ending(JobEnd::Aborted) | JobPhase::Ended(JobEnd::Aborted)
            )
        });
        self.ended_at = self.has_ended().then_some(at);
    }

    fn require_open(&self, verb: &str) -> Result<(), InvalidJob> {
        match self.phase {
            JobPhase::Queued | JobPhase::Running => Ok(()),
            _ => Err(InvalidJob(format!(
                "job {} has ended, so it cannot be {verb}",
                self.id
            ))),
        }
    }
}
