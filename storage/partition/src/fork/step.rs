//! One step of a fork: a bounded number of changes, in one write.
//!
//! The rows are consistent after each step, so a replica can be opened between any two.

use roost_engine::{Batch, TableId};
use roost_model::job::{Job, JobShare, ShareMode, TransferJob, TransferStatus};
use roost_model::kv::{Key, Keyspace};
use roost_model::plain::is_plain;
use roost_model::{DetachReason, SequenceNumber, Timestamp};

use super::{fork_twin, raise, raise_generation, stream};
use crate::error::PartitionError;
use crate::rules::ApplyRules;
use crate::table::gaps::Gaps;
use crate::table::job::{self, Kind};
use crate::table::partition_row::PartitionRow;
use crate::table::rows::{Row, Rows};
use crate::table::site::{ForkProgress, ForkStage};
use crate::table::{self, IDENTITY, INDEX, PARTITION, SESSION, TWIN, entry};

/// A step ends after this many rows, or once it has read and written this many bytes. All replicas must use the same
/// values.
const MAX_ROWS: usize = 4096;
const MAX_BYTES: usize = 8 << 20;

/// Reads stored rows and collects their changes. The caller writes the batch before it runs the next step.
#[derive(Debug)]
pub(crate) struct ForkStep<'a> {
    rows: &'a Rows,
    row: &'a mut PartitionRow,
    batch: &'a mut Batch,
    at: Timestamp,
    rules: ApplyRules,
    bytes: usize,
    ended_sessions: Vec<Vec<u8>>,
}

impl<'a> ForkStep<'a> {
    pub(crate) fn new(
        rows: &'a Rows,
        row: &'a mut PartitionRow,
        batch: &'a mut Batch,
        at: Timestamp,
        rules: ApplyRules,
    ) -> Self {
        Self {
            rows,
            row,
            batch,
            at,
            rules,
            bytes: 0,
            ended_sessions: Vec::new(),
        }
    }

    /// Runs the step that begins at `progress`. Returns where the next one begins, or `None` after the last.
    pub(crate) fn run(
        &mut self,
        progress: &ForkProgress,
    ) -> Result<Option<ForkProgress>, PartitionError> {
        let rows = self.rows;
        let from = progress.from.as_slice();
        let job_rows = |kind: Kind| {
            let all = kind.all();
            rows.scan(PARTITION, from.max(all.start.as_slice()), &all.end)
        };
        let (rest, next_stage) = match progress.stage {
            ForkStage::Indexes => {
                // Queries rebuild indexes on demand. They go first, so that later steps need not maintain them.
                self.batch
                    .delete_range(INDEX, &rows.prefix.start(), &rows.prefix.end());
                (None, ForkStage::Sessions)
            }
            ForkStage::Sessions => (
                self.visit(rows.scan_from(SESSION, from), Self::end_session)?,
                ForkStage::Twins,
            ),
            ForkStage::Twins => (
                self.visit(rows.scan_from(IDENTITY, from), Self::raise_twin_versions)?,
                ForkStage::Jobs,
            ),
            ForkStage::Jobs => (
                self.visit(job_rows(Kind::Job), Self::pause_job)?,
                ForkStage::Shares,
            ),
            ForkStage::Shares => (
                self.visit(job_rows(Kind::Share), Self::hold_share)?,
                ForkStage::Transfers,
            ),
            ForkStage::Transfers => (
                self.visit(job_rows(Kind::Transfer), Self::fail_transfer)?,
                match kafka_rows(rows, &[]).next().transpose()? {
                    Some(_) => ForkStage::KafkaGroups,
                    None => ForkStage::Counters,
                },
            ),
            ForkStage::KafkaGroups => (
                self.visit(kafka_rows(rows, from), Self::restart_kafka_group)?,
                ForkStage::Counters,
            ),
            ForkStage::Counters => return self.raise_counters().map(|()| None),
        };
        let (stage, from) = match rest {
            Some(from) => (progress.stage, from),
            None => (next_stage, Vec::new()),
        };
        Ok(Some(ForkProgress { stage, from }))
    }

    /// Returns the identity keys of the sessions whose rows the step has deleted.
    pub(crate) fn into_ended_sessions(self) -> Vec<Vec<u8>> {
        self.ended_sessions
    }

    /// Calls `change` with each row's key suffix and value until the step is full. Returns the key suffix of the first
    /// row that is left.
    fn visit(
        &mut self,
        rows: impl Iterator<Item = Result<Row, PartitionError>>,
        change: impl Fn(&mut Self, &[u8], &[u8]) -> Result<(), PartitionError>,
    ) -> Result<Option<Vec<u8>>, PartitionError> {
        for (count, row) in rows.enumerate() {
            let (suffix, value) = row?;
            if count == MAX_ROWS || self.bytes >= MAX_BYTES {
                return Ok(Some(suffix.into_vec()));
            }
            self.bytes += value.len();
            change(self, &suffix, &value)?;
        }
        Ok(None)
    }

    /// Ends a session without its will. The module of a plain MQTT client is deleted.
    fn end_session(&mut self, key: &[u8], state: &[u8]) -> Result<(), PartitionError> {
        if let Some(record) = self.rows.get(IDENTITY, key)? {
            let mut record = table::identity::decode(&record)?;
            let state = table::session::decode(state)?;
            state.record_end(&mut record, self.at, DetachReason::NodeLost);
            if record.identity.is_module() && is_plain(state.protocol) {
                self.delete(IDENTITY, key);
                self.delete(TWIN, key);
                self.row.modules = self.row.modules.saturating_sub(1);
            } else {
                self.put(IDENTITY, key, &table::identity::encode(&record));
            }
        }
        self.delete(SESSION, key);
        self.ended_sessions.push(key.to_vec());
        Ok(())
    }

    /// Also raises the versions of a twin without a row, which the old cluster may have written.
    fn raise_twin_versions(&mut self, key: &[u8], _record: &[u8]) -> Result<(), PartitionError> {
        let twin = self.rows.get(TWIN, key)?.map(table::twin::decode);
        let raised = fork_twin(&twin.transpose()?.unwrap_or_default(), self.at);
        self.put(TWIN, key, &raised);
        Ok(())
    }

    /// Pauses a job, because the old cluster may have advanced it and a restore may be only a test.
    fn pause_job(&mut self, suffix: &[u8], value: &[u8]) -> Result<(), PartitionError> {
        let mut stored: Job = job::decode(value)?;
        // Fails only for a job that is already ending or has ended.
        let _ = stored.pause("the hub was restored or rescued");
        stored.revision = raise(stored.revision, self.at);
        self.put(PARTITION, suffix, &job::encode(&stored));
        Ok(())
    }

    /// Holds the partition's share of a job, and resets it to accept a directive of any revision.
    fn hold_share(&mut self, suffix: &[u8], value: &[u8]) -> Result<(), PartitionError> {
        let mut share: JobShare = job::decode(value)?;
        share.directive.revision = 0;
        if share.directive.mode == ShareMode::Run {
            share.directive.mode = ShareMode::Hold;
        }
        self.put(PARTITION, suffix, &job::encode(&share));
        Ok(())
    }

    /// Fails an import or export job that has not ended.
    fn fail_transfer(&mut self, suffix: &[u8], value: &[u8]) -> Result<(), PartitionError> {
        let mut stored: TransferJob = job::decode(value)?;
        if !stored.has_ended() {
            stored.end(TransferStatus::Failed, self.at);
            stored.failure_reason =
                Some("the hub was restored or rescued before the job had ended".to_owned());
            self.put(PARTITION, suffix, &job::encode(&stored));
        }
        Ok(())
    }

    /// Deletes the members of a Kafka group, and restarts the expiry of its commits.
    fn restart_kafka_group(&mut self, suffix: &[u8], value: &[u8]) -> Result<(), PartitionError> {
        if entry::parse_suffix(suffix)?.keyspace == Keyspace::KafkaMembers {
            self.delete(PARTITION, suffix);
            return Ok(());
        }
        let mut commits = entry::decode_commits(value)?;
        commits.active_at = commits.active_at.max(self.at);
        for commit in commits.partitions.values_mut() {
            // The restore has added the commit's partition, which is empty and forks at the same time as this one.
            if commit.committed_at.is_never() {
                commit.offset = raise(SequenceNumber::FIRST.get(), self.at) as i64;
                commit.committed_at = self.at;
            }
        }
        let value = entry::encode(self.row.next_etag(), &commits.to_bytes());
        self.put(PARTITION, suffix, &value);
        Ok(())
    }

    /// Records that the numbers from the end of the stream to `next` are skipped.
    fn record_gap(&mut self, next: SequenceNumber) -> Result<(), PartitionError> {
        let suffix = entry::suffix(&Gaps::key());
        let stored = self.rows.get(PARTITION, &suffix)?;
        let stored = stored.map(|row| entry::decode_internal::<Gaps>(&row));
        let mut gaps = stored.transpose()?.unwrap_or_default();
        gaps.push(self.row.next..next);
        self.put(PARTITION, &suffix, &entry::encode_internal(&gaps));
        Ok(())
    }

    fn raise_counters(&mut self) -> Result<(), PartitionError> {
        // Forget the settings revision, because the hub's settings may be older than this partition's data.
        self.delete(PARTITION, &Kind::Revision.suffix(&[]));
        let next = SequenceNumber(raise(self.row.next.get(), self.at));
        if self.rules.records_forks {
            self.record_gap(next)?;
        }
        stream::jump_to(self.rows, self.row, next, self.at, self.batch)?;
        for counter in [&mut self.row.last_etag.0, &mut self.row.last_epoch.0] {
            *counter = raise(*counter, self.at);
        }
        self.row.last_generation = raise_generation(self.row.last_generation, self.at);
        Ok(())
    }

    fn put(&mut self, table: TableId, suffix: &[u8], value: &[u8]) {
        self.bytes += value.len();
        self.batch.put(table, &self.rows.prefix.key(suffix), value);
    }

    fn delete(&mut self, table: TableId, suffix: &[u8]) {
        self.batch.delete(table, &self.rows.prefix.key(suffix));
    }
}

/// Scans the two adjacent keyspaces of Kafka groups, starting at the key suffix `from`.
fn kafka_rows<'a>(
    rows: &'a Rows,
    from: &[u8],
) -> impl Iterator<Item = Result<Row, PartitionError>> + use<'a> {
    let start = entry::suffix(&Key::new(Keyspace::KafkaMembers, ""));
    let end = entry::end_of_prefix(&Key::new(Keyspace::KafkaCommits, ""));
    rows.scan(PARTITION, from.max(start.as_slice()), &end)
}
