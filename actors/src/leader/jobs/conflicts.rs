//! Resolves conflicts between jobs that write the same twin path: the newer job wins.
//!
//! The other jobs' records show which twins they have reached, so nothing extra is stored, and a job without
//! conflicts costs no extra read per target.

use std::collections::BTreeSet;
use std::sync::Arc;

use roost_model::job::{
    JobAction, JobId, JobShare, JobSpec, Rollout, ShareMode, TargetFault, TargetRecord,
    TargetState, TwinWrites,
};
use roost_partition::{PartitionError, Reader, TwinRow};

use super::order::Order;

/// The jobs in a partition whose twin updates conflict with that of one job.
#[derive(Debug, Clone)]
pub(super) struct Conflicts {
    own: Arc<Writer>,
    /// How many runners (tasks that each run one job) the leader had started at the last refresh. The set is stale once
    /// that count changes.
    pub(super) revision: Option<u64>,
    /// The jobs already checked for conflicts, by job number.
    compared: BTreeSet<u64>,
    newer: Vec<Arc<Writer>>,
    older: Vec<Arc<Writer>>,
}

/// A job that writes twins.
#[derive(Debug)]
struct Writer {
    id: JobId,
    number: u64,
    writes: TwinWrites,
    rollout: Rollout,
}

/// The effect of newer jobs on one target.
#[derive(Debug)]
pub(super) enum Precedence {
    Unaffected,
    /// A newer job is about to supersede the target.
    Deferred,
    /// This newer job has written some of the paths. The action writes the others.
    Partial(JobId, JobAction),
    Superseded(JobId),
}

impl Conflicts {
    /// Creates an empty set; [`Conflicts::refreshed`] fills it.
    pub(super) fn new(share: &JobShare, spec: &JobSpec) -> Self {
        Self {
            own: Arc::new(Writer::new(share, spec)),
            revision: None,
            compared: BTreeSet::new(),
            newer: Vec::new(),
            older: Vec::new(),
        }
    }

    /// Returns the set for the partition's current jobs. Performs blocking I/O.
    pub(super) fn refreshed(&self, reader: &Reader, revision: u64) -> Result<Self, PartitionError> {
        let mut next = self.clone();
        next.revision = Some(revision);
        let own = &self.own;
        if own.writes.is_empty() {
            return Ok(next);
        }
        let Some((own_order, _)) = Order::of_share(reader, &own.id)? else {
            return Ok(next);
        };
        let shares = reader.job_shares()?;
        next.compared = shares.iter().map(|share| share.number).collect();
        next.newer.retain(|job| next.compared.contains(&job.number));
        next.older.retain(|job| next.compared.contains(&job.number));
        for share in shares
            .iter()
            .filter(|share| !self.compared.contains(&share.number))
        {
            let other = Order::of_share(reader, &share.id)?
                .map(|(order, spec)| (order, Writer::new(share, &spec)))
                .filter(|(_, other)| own.writes.conflicts_with(&other.writes));
            let Some((order, other)) = other else {
                continue;
            };
            if order > own_order {
                next.newer.push(Arc::new(other));
            } else if self.is_exclusive_with(&other) {
                next.older.push(Arc::new(other));
            }
        }
        Ok(next)
    }

    pub(super) fn precedence(
        &self,
        reader: &Reader,
        twin: &TwinRow<'_>,
    ) -> Result<Precedence, PartitionError> {
        let mut partial: Option<(&JobId, TwinWrites)> = None;
        let mut is_deferred = false;
        for job in &self.newer {
            let Some(record) = job.record(reader, twin)? else {
                continue;
            };
            if has_written(&record) || record.state == TargetState::Completed {
                let (_, remaining) =
                    partial.get_or_insert_with(|| (&job.id, self.own.writes.clone()));
                remaining.remove_conflicts(&job.writes);
                if remaining.is_empty() || self.is_exclusive_with(job) {
                    return Ok(Precedence::Superseded(job.id.clone()));
                }
            } else if record.state == TargetState::Pending && self.is_exclusive_with(job) {
                is_deferred |= job.may_start_all_targets(reader)?;
            }
        }
        Ok(match partial {
            _ if is_deferred => Precedence::Deferred,
            Some((job, remaining)) => Precedence::Partial(job.clone(), remaining.into_action()),
            None => Precedence::Unaffected,
        })
    }

    /// Returns whether an older job has written the twin, and its desired properties contradict this job.
    pub(super) fn has_outdated_values(
        &self,
        reader: &Reader,
        twin: &TwinRow<'_>,
    ) -> Result<bool, PartitionError> {
        for job in &self.older {
            if job.record(reader, twin)?.as_ref().is_some_and(has_written) {
                return Ok(self.own.writes.contradicts(twin.twin().desired));
            }
        }
        Ok(false)
    }

    /// Returns whether only one of the two jobs may write a twin. The desired properties of a job with `succeedWhen`
    /// are never split: a device must not get one job's version with another's image.
    fn is_exclusive_with(&self, other: &Writer) -> bool {
        self.own.rollout.succeed_when.is_some()
            && self.own.writes.conflicts_in_desired(&other.writes)
    }
}

impl Writer {
    fn new(share: &JobShare, spec: &JobSpec) -> Self {
        Self {
            id: share.id.clone(),
            number: share.number,
            writes: TwinWrites::of(&spec.action),
            rollout: spec.rollout.clone().unwrap_or_default(),
        }
    }

    fn record(
        &self,
        reader: &Reader,
        twin: &TwinRow<'_>,
    ) -> Result<Option<TargetRecord>, PartitionError> {
        let record = reader.target_record(&self.id, twin.identity())?;
        Ok(record.filter(|record| record.generation == twin.generation()))
    }

    /// Returns whether no pause, window or wave holds back the job's pending targets.
    fn may_start_all_targets(&self, reader: &Reader) -> Result<bool, PartitionError> {
        Ok(reader.job_share(&self.id)?.is_some_and(|share| {
            share.directive.mode == ShareMode::Run
                && self.rollout.window.is_none()
                && share.directive.wave as usize >= self.rollout.waves.len()
        }))
    }
}

/// Returns whether any attempt has changed the twin.
fn has_written(record: &TargetRecord) -> bool {
    let was_refused = record
        .failure()
        .is_some_and(|error| error.fault == TargetFault::TwinUpdateRefused);
    record.attempts > u8::from(was_refused)
}
