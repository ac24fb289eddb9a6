//! The disk space that a replica takes, and how fast its events grow.

use std::time::Duration;

use roost_engine::EngineError;
use roost_model::codec::Extension;
use roost_model::kv::{Key, Keyspace};
use roost_model::{SequenceNumber, Timestamp};

use super::Reader;
use crate::error::PartitionError;
use crate::reclaim::TrimmedRange;
use crate::table::PARTITION_TABLES;
use crate::table::mark::Mark;
use crate::table::summary_progress::SummaryProgress;

/// The rate of events is averaged over about this period...
const RATE_PERIOD: Duration = Duration::from_secs(3600);
/// ...and over at least this one, so that a new hub's first burst is not taken for its usual load.
const MIN_RATE_PERIOD: Duration = Duration::from_secs(600);
/// The number of index windows that one log entry may trim. Each has up to 129 rows.
const WINDOWS_PER_TRIM: usize = 64;

/// The size and growth of a replica's events.
#[derive(Debug, Clone, Default, bincode::Encode, bincode::Decode)]
pub struct EventUsage {
    /// One for each kept measurement. Since level 11.
    pub summaries: Extension<SummaryUsage>,
    /// The age of the oldest event; zero if there is none.
    pub history: Duration,
    /// Whether any event has been trimmed.
    pub is_trimmed: bool,
    /// The uncompressed size of the retained events, which `retention.partition_size` limits.
    pub bytes: u64,
    /// The uncompressed bytes that recently arrived in a second.
    pub bytes_per_second: f64,
    /// The size of the replica's flushed rows in all tables.
    pub disk_bytes: u64,
}

/// The size and growth of a replica's summaries of one measurement.
#[derive(Debug, Clone, Copy, bincode::Encode, bincode::Decode)]
pub struct SummaryUsage {
    pub disk_bytes: u64,
    pub bytes_per_second: f64,
    /// The time until the first of them expire.
    pub growth: Duration,
}

impl Reader {
    fn summary_usage(&self, now: Timestamp) -> Result<Vec<SummaryUsage>, PartitionError> {
        let stored = self.entries(&Key::new(Keyspace::SummaryProgress, ""), None, usize::MAX)?;
        let usage = stored.iter().map(|it| {
            let progress = SummaryProgress::decode(&it.value)?;
            let age = now
                .since(progress.oldest().unwrap_or(now))
                .clamp(RATE_PERIOD, progress.keep.period.max(RATE_PERIOD));
            let disk_bytes = self.summary_bytes(Some(progress.keep.id))?;
            Ok(SummaryUsage {
                disk_bytes,
                bytes_per_second: disk_bytes as f64 / age.as_secs_f64(),
                growth: progress.keep.period.saturating_sub(age),
            })
        });
        usage.collect()
    }

    /// Measures the replica's events. Reads a few dozen blocks.
    ///
    /// # Errors
    /// Fails on a database error or on corrupt or missing rows.
    pub fn event_usage(&self, now: Timestamp) -> Result<EventUsage, PartitionError> {
        let summaries = self.summary_usage(now)?;
        let oldest = self.oldest_enqueued_at()?.unwrap_or(now);
        let recent = self.sequence_at_or_after(now.saturating_sub(RATE_PERIOD))?;
        self.read(|rows, row| {
            let (since, bytes_before) = match Mark::at_or_before(rows, recent)? {
                _ if recent >= row.next => (now, row.appended_bytes),
                Some(mark) if mark.sequence >= row.begin => {
                    let header = self.stream(rows, row).header_of(mark.sequence)?;
                    (header.enqueued_at, mark.bytes)
                }
                _ => (oldest, row.trimmed_bytes),
            };
            let is_trimmed = row.trimmed_bytes > 0;
            let min_period = if is_trimmed {
                Duration::from_secs(10)
            } else {
                MIN_RATE_PERIOD
            };
            let seconds = now.since(since).max(min_period).as_secs_f64();
            Ok(EventUsage {
                summaries: Extension(summaries.clone()),
                history: now.since(oldest),
                is_trimmed,
                bytes: row.appended_bytes - row.trimmed_bytes,
                bytes_per_second: row.appended_bytes.saturating_sub(bytes_before) as f64 / seconds,
                disk_bytes: rows.disk_bytes(&PARTITION_TABLES, true)?,
            })
        })
    }

    /// Returns the trimmed events, if freeing their disk space is due.
    ///
    /// # Errors
    /// Fails on a database error.
    pub fn trimmed_range(&self) -> Result<Option<TrimmedRange>, EngineError> {
        TrimmedRange::find(&self.store, &self.shared)
    }

    /// Returns how far one log entry should trim on the way to `target`.
    ///
    /// # Errors
    /// Fails on a database error or on corrupt rows.
    pub fn trim_step(&self, target: SequenceNumber) -> Result<SequenceNumber, PartitionError> {
        self.read(|rows, _| {
            let limit = Mark::all(rows).nth(WINDOWS_PER_TRIM).transpose()?;
            Ok(limit.map_or(target, |mark| mark.sequence.min(target)))
        })
    }
}
