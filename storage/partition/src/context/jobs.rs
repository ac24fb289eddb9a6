//! Job rows. Indexes and counters are updated in the same write as their rows.

use bincode::{Decode, Encode};
use roost_model::job::{Job, JobId, JobShare, TargetRecord, TargetState};
use roost_model::{Identity, identity_key};

use super::Context;
use crate::error::PartitionError;
use crate::table::PARTITION;
use crate::table::job::{self, Kind, count};
use crate::table::target_record::{self, ApplyFailure};

impl Context<'_> {
    pub(crate) fn job_row<T: Decode<()>>(
        &self,
        suffix: &[u8],
    ) -> Result<Option<T>, PartitionError> {
        self.tx
            .get(PARTITION, suffix)?
            .as_deref()
            .map(job::decode)
            .transpose()
    }

    pub(crate) fn put_job_row(&mut self, suffix: &[u8], value: &impl Encode) {
        self.tx.put(PARTITION, suffix, job::encode(value));
    }

    /// Writes a job's hub-wide state, and lists it as active or ended.
    pub(crate) fn put_job(&mut self, job: &Job) {
        self.put_job_row(&Kind::Job.of(&job.id), job);
        match job::ended_suffix(job) {
            Some(ended) => {
                self.tx.delete(PARTITION, &Kind::Active.of(&job.id));
                self.put_job_row(&ended, &job.id);
            }
            None => self.put_job_row(&Kind::Active.of(&job.id), &job.id),
        }
    }

    /// Returns the partition's share of the job with this id and number.
    pub(crate) fn share(
        &self,
        id: &JobId,
        number: u64,
    ) -> Result<Option<JobShare>, PartitionError> {
        let share: Option<JobShare> = self.job_row(&Kind::Share.of(id))?;
        Ok(share.filter(|share| share.number == number))
    }

    pub(crate) fn put_share(&mut self, share: &JobShare) {
        self.put_job_row(&Kind::Share.of(&share.id), share);
        if share.is_done() {
            self.tx.delete(PARTITION, &Kind::OpenShare.of(&share.id))
        } else {
            self.put_job_row(&Kind::OpenShare.of(&share.id), &share.id)
        }
    }

    /// Removes the partition's share of a job, including all its target records.
    pub(crate) fn delete_share(&mut self, share: &JobShare) {
        for kind in [Kind::Share, Kind::ShareSpec, Kind::OpenShare] {
            self.tx.delete(PARTITION, &kind.of(&share.id));
        }
        for kind in [Kind::Record, Kind::Pending, Kind::Running] {
            self.tx
                .delete_range(PARTITION, kind.targets_of(share.id.as_str()));
        }
        let links = Kind::Link.numbered(share.number)..Kind::Link.numbered(share.number + 1);
        self.tx.delete_range(PARTITION, links);
    }

    pub(crate) fn target_record(
        &self,
        id: &JobId,
        identity: &Identity,
    ) -> Result<Option<TargetRecord>, PartitionError> {
        let suffix = job::record_suffix(id, &identity_key(identity));
        let row = self.tx.get(PARTITION, &suffix)?;
        row.as_deref().map(target_record::decode).transpose()
    }

    /// Replaces `before` with `after` and updates the counts in `share`, which the caller must store. A `failure`
    /// ends the target.
    pub(crate) fn put_target_record(
        &mut self,
        share: &mut JobShare,
        identity: &Identity,
        before: Option<&TargetRecord>,
        mut after: TargetRecord,
        failure: Option<ApplyFailure>,
    ) -> Result<(), PartitionError> {
        if let Some(failure) = failure {
            after.state = TargetState::Failed;
            after.error = Some(failure.frozen_error());
        }
        let key = identity_key(identity);
        if let Some(before) = before {
            after.version = before.version.wrapping_add(1);
            after.updated_at = self.at;
            count(&mut share.counts, before, |counter| {
                counter.saturating_sub(1)
            });
            if let Some(suffix) = job::index_suffix(&share.id, &key, before.state) {
                self.tx.delete_unread(PARTITION, &suffix);
            }
        }
        count(&mut share.counts, &after, |counter| counter + 1);
        match job::index_suffix(&share.id, &key, after.state) {
            Some(suffix) => self.tx.put_unread(PARTITION, &suffix, &job::encode(&())),
            None => self.announce_job_record(&share.id, identity, &after)?,
        }
        let row = target_record::encode(after, failure, self.rules);
        self.tx
            .put(PARTITION, &job::record_suffix(&share.id, &key), row);
        Ok(())
    }
}
