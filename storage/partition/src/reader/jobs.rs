//! Reads jobs, their per-target records, and the number of twins per configuration.

use std::ops::Range;

use bincode::Decode;
use roost_model::document::ConfigurationCounts;
use roost_model::job::{Job, JobId, JobShare, JobSpec, TargetRecord, TargetState, TransferJob};
use roost_model::{Generation, Identity, Timestamp, identity_key};

use super::Reader;
use crate::change_feed::{Change, ChangeFeed};
use crate::error::PartitionError;
use crate::table::job::{self, Kind};
use crate::table::{self, PARTITION};

/// A page of targets, and the cursor after the last row that was read; `None` at the end.
pub type TargetPage = (Vec<Identity>, Option<Vec<u8>>);

/// These methods fail on a database error or a corrupt row.
impl Reader {
    /// Opens a feed of the identities whose twin or record changes, and of those that connect or subscribe if
    /// `with_sessions` is set.
    pub fn follow_changes(&self, with_sessions: bool) -> ChangeFeed {
        self.shared
            .change_feeds
            .open(with_sessions.then_some(Change::Session))
    }

    pub fn job(&self, id: &JobId) -> Result<Option<Job>, PartitionError> {
        self.job_row(&Kind::Job.of(id))
    }

    pub fn job_spec(&self, id: &JobId) -> Result<Option<JobSpec>, PartitionError> {
        self.job_row(&Kind::Spec.of(id))
    }

    /// Returns whether a restore has suspended the job's time limit. Resuming the job extends the limit in its spec.
    pub fn is_job_suspended(&self, id: &JobId) -> Result<bool, PartitionError> {
        let since: Option<Timestamp> = self.job_row(&Kind::Suspended.of(id))?;
        Ok(since.is_some())
    }

    /// Returns the jobs that have not ended.
    pub fn active_jobs(&self) -> Result<Vec<Job>, PartitionError> {
        self.indexed_rows(Kind::Active.all(), Kind::Job, usize::MAX)
    }

    /// Returns the newest jobs whose numbers are below `before`.
    pub fn jobs_before(&self, before: u64, limit: usize) -> Result<Vec<Job>, PartitionError> {
        let from = [&Kind::Newest.numbered(!before)[..], &[0]].concat();
        self.indexed_rows(from..Kind::Newest.all().end, Kind::Job, limit)
    }

    /// Returns the jobs that have ended at or after a time.
    pub fn jobs_ended_since(&self, time: Timestamp) -> Result<Vec<Job>, PartitionError> {
        let index = Kind::Ended.numbered(time.0)..Kind::Ended.all().end;
        self.indexed_rows(index, Kind::Job, usize::MAX)
    }

    /// Returns the first jobs that have ended before a time.
    pub fn jobs_ended_before(
        &self,
        time: Timestamp,
        limit: usize,
    ) -> Result<Vec<Job>, PartitionError> {
        self.indexed_rows(
            Kind::Ended.all().start..Kind::Ended.numbered(time.0),
            Kind::Job,
            limit,
        )
    }

    /// Returns whether at least `count` ended jobs are stored.
    pub fn has_ended_jobs(&self, count: usize) -> Result<bool, PartitionError> {
        let ended = self.job_rows(&Kind::Ended.all(), count, |_, _| Ok(()))?;
        Ok(ended.len() >= count)
    }

    /// Returns all import and export jobs.
    pub fn transfer_jobs(&self) -> Result<Vec<TransferJob>, PartitionError> {
        self.job_rows(&Kind::Transfer.all(), usize::MAX, |_, value| {
            job::decode(value)
        })
    }

    pub fn job_share(&self, id: &JobId) -> Result<Option<JobShare>, PartitionError> {
        self.job_row(&Kind::Share.of(id))
    }

    pub fn job_share_spec(&self, id: &JobId) -> Result<Option<JobSpec>, PartitionError> {
        self.job_row(&Kind::ShareSpec.of(id))
    }

    /// Returns this partition's share (its targets' progress) of every job, including jobs that have ended.
    pub fn job_shares(&self) -> Result<Vec<JobShare>, PartitionError> {
        self.job_rows(&Kind::Share.all(), usize::MAX, |_, value| {
            job::decode(value)
        })
    }

    /// Returns the shares for which this partition has work left.
    pub fn open_job_shares(&self) -> Result<Vec<JobShare>, PartitionError> {
        self.indexed_rows(Kind::OpenShare.all(), Kind::Share, usize::MAX)
    }

    pub fn target_record(
        &self,
        id: &JobId,
        identity: &Identity,
    ) -> Result<Option<TargetRecord>, PartitionError> {
        let suffix = job::record_suffix(id, &identity_key(identity));
        let row = self.read(|rows, _| Ok(rows.get(PARTITION, &suffix)?))?;
        row.as_deref().map(table::target_record::decode).transpose()
    }

    /// Returns the targets that a download link may belong to. There are several only after a restore with more
    /// partitions.
    pub fn link_targets(
        &self,
        number: u64,
        generation: Generation,
    ) -> Result<Vec<(JobId, Identity)>, PartitionError> {
        let from = job::link_suffix(number, generation);
        let to = [&from[..], &[u8::MAX]].concat();
        self.read(|rows, _| {
            rows.scan(PARTITION, &from, &to)
                .map(|row| job::decode::<(JobId, Identity)>(&row?.1))
                .collect()
        })
    }

    /// Returns a job's pending targets after a cursor, in the order in which they start. An empty cursor is the
    /// beginning.
    pub fn pending_targets(
        &self,
        id: &JobId,
        after: &[u8],
        limit: usize,
    ) -> Result<TargetPage, PartitionError> {
        self.target_page(
            Kind::Pending.targets_of(id.as_str()),
            after,
            limit,
            |suffix, _| job::indexed_target(id, suffix).map(Some),
        )
    }

    /// Like [`Reader::pending_targets`], but for the running targets whose [due](TargetState::due) time lies in a
    /// range.
    pub fn running_targets(
        &self,
        id: &JobId,
        due: std::ops::RangeInclusive<Timestamp>,
        after: &[u8],
        limit: usize,
    ) -> Result<TargetPage, PartitionError> {
        let all = Kind::Running.targets_of(id.as_str());
        let at =
            |time: &Timestamp, rest: &[u8]| [&all.start[..], &time.0.to_be_bytes(), rest].concat();
        // Ids never contain 0xff, so this range includes every target that is due at its end.
        let range = at(due.start(), &[])..at(due.end(), &[u8::MAX]);
        self.target_page(range, after, limit, |suffix, _| {
            job::indexed_target(id, suffix).map(Some)
        })
    }

    /// Returns the failed targets among a job's next `limit` records.
    pub fn failed_targets(
        &self,
        id: &JobId,
        after: &[u8],
        limit: usize,
    ) -> Result<TargetPage, PartitionError> {
        self.filter_targets(id, after, limit, |record| {
            record.state == TargetState::Failed
        })
    }

    /// Returns the targets among a job's next `limit` records that satisfy `predicate`.
    pub fn filter_targets(
        &self,
        id: &JobId,
        after: &[u8],
        limit: usize,
        predicate: impl Fn(&TargetRecord) -> bool,
    ) -> Result<TargetPage, PartitionError> {
        self.target_page(
            Kind::Record.targets_of(id.as_str()),
            after,
            limit,
            |suffix, value| {
                let is_match = predicate(&table::target_record::decode(value)?);
                let key = job::split_record_key(&suffix[2..])?.1;
                is_match
                    .then(|| table::identity::parse_key(key))
                    .transpose()
            },
        )
    }

    /// Returns the twin counts for each configuration, by instance number.
    pub fn configuration_counts(&self) -> Result<Vec<(u64, ConfigurationCounts)>, PartitionError> {
        self.job_rows(&Kind::Counts.all(), usize::MAX, |suffix, value| {
            let instance = suffix.last_chunk().copied().map_or(0, u64::from_be_bytes);
            Ok((instance, job::decode(value)?))
        })
    }

    /// Returns the revision of the hub's settings that twins were last reconciled with.
    pub fn reconciled_revision(&self) -> Result<u64, PartitionError> {
        Ok(self.job_row(&Kind::Revision.suffix(&[]))?.unwrap_or(0))
    }

    fn target_page(
        &self,
        range: Range<Vec<u8>>,
        after: &[u8],
        limit: usize,
        target: impl Fn(&[u8], &[u8]) -> Result<Option<Identity>, PartitionError>,
    ) -> Result<TargetPage, PartitionError> {
        // Not `clamp`, which panics: a range of times ends before its start when the clock has been set back.
        let from = [after, &[0]]
            .concat()
            .max(range.start)
            .min(range.end.clone());
        let rows = self.job_rows(&(from..range.end), limit, |suffix, value| {
            Ok((suffix.to_vec(), target(suffix, value)?))
        })?;
        let cursor = rows
            .last()
            .filter(|_| rows.len() >= limit)
            .map(|(suffix, _)| suffix.clone());
        Ok((
            rows.into_iter().filter_map(|(_, target)| target).collect(),
            cursor,
        ))
    }

    /// Returns the rows of a kind for the ids that an index lists.
    fn indexed_rows<T: Decode<()>>(
        &self,
        index: Range<Vec<u8>>,
        kind: Kind,
        limit: usize,
    ) -> Result<Vec<T>, PartitionError> {
        let ids: Vec<JobId> = self.job_rows(&index, limit, |_, value| job::decode(value))?;
        ids.iter()
            .filter_map(|id| self.job_row(&kind.of(id)).transpose())
            .collect()
    }

    fn job_rows<T>(
        &self,
        range: &Range<Vec<u8>>,
        limit: usize,
        read: impl Fn(&[u8], &[u8]) -> Result<T, PartitionError>,
    ) -> Result<Vec<T>, PartitionError> {
        self.read(|rows, _| {
            let found = rows.scan(PARTITION, &range.start, &range.end).take(limit);
            found
                .map(|row| row.and_then(|(suffix, value)| read(&suffix, &value)))
                .collect()
        })
    }

    fn job_row<T: Decode<()>>(&self, suffix: &[u8]) -> Result<Option<T>, PartitionError> {
        self.read(|rows, _| {
            rows.get(PARTITION, suffix)?
                .as_deref()
                .map(job::decode)
                .transpose()
        })
    }
}
