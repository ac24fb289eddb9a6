//! How far a partition's events are summarized for one measurement.

use std::ops::Range;
use std::time::Duration;

use bincode::{Decode, Encode};
use roost_model::kv::{Key, Keyspace, Transaction};
use roost_model::telemetry::{Keep, Measurement};
use roost_model::{SequenceNumber, Timestamp, codec};

use crate::error::PartitionError;
use crate::reader::Reader;
use crate::table::gaps::Gaps;

const VERSION: u8 = 1;
/// Beyond this number of losses, the oldest two become one.
const MAX_LOSSES: usize = 64;
/// A lost message is taken to have had readings up to this long before its arrival, if readings have their own times.
const LOST_BACKLOG: Duration = Duration::from_hours(24);

/// The value of an entry in [`Keyspace::SummaryProgress`].
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SummaryProgress {
    pub keep: Keep,
    /// The first event that may have a reading that no summary has.
    pub next: SequenceNumber,
    /// The arrival of the event before it.
    pub(crate) read_until: Timestamp,
    /// The size of the stream at the last pass that has reached its end.
    pub(crate) read_bytes: u64,
    /// The time of the oldest reading that was summarized.
    pub(crate) oldest: Timestamp,
    /// Earlier readings had expired when keeping began, or their summaries have.
    pub complete_from: Timestamp,
    /// The times of the readings whose events were deleted before they were read.
    pub lost: Vec<Range<Timestamp>>,
}

/// The state of a measurement's summaries in one or all partitions.
#[derive(Debug, Clone, Copy, Default, Encode, Decode)]
pub struct SummaryStatus {
    /// The size on the disk of one replica.
    pub bytes: u64,
    /// The time of the oldest summarized reading.
    pub oldest: Option<Timestamp>,
    /// The arrival of the oldest event that is not summarized.
    pub pending_since: Option<Timestamp>,
}

impl SummaryProgress {
    pub fn key(id: Timestamp) -> Key {
        Key::new(Keyspace::SummaryProgress, id.0.to_be_bytes())
    }

    /// # Errors
    /// Fails if the value is corrupt.
    pub fn decode(value: &[u8]) -> Result<Self, PartitionError> {
        let decoded = codec::decode(VERSION, value).map(|(_, progress)| progress);
        decoded.map_err(|error| PartitionError::row("summary", error))
    }

    /// Returns the transaction that stores it.
    pub fn save(&self) -> Transaction {
        Transaction::default().put(Self::key(self.keep.id), codec::encode(VERSION, self))
    }

    /// Returns the time of the oldest summarized reading that has not expired.
    pub(crate) fn oldest(&self) -> Option<Timestamp> {
        Some(self.oldest.max(self.complete_from)).filter(|it| *it != Timestamp::MAX)
    }
}

impl SummaryStatus {
    /// Adds the status of another partition.
    #[must_use]
    pub fn merge(self, other: Self) -> Self {
        Self {
            bytes: self.bytes + other.bytes,
            oldest: self.oldest.into_iter().chain(other.oldest).min(),
            pending_since: self
                .pending_since
                .into_iter()
                .chain(other.pending_since)
                .min(),
        }
    }
}

/// These methods block on the disk, and fail on a database error or a corrupt row.
impl Reader {
    pub fn stored_progress(
        &self,
        id: Timestamp,
    ) -> Result<Option<SummaryProgress>, PartitionError> {
        let stored = self.entry(&SummaryProgress::key(id))?;
        stored
            .map(|it| SummaryProgress::decode(&it.value))
            .transpose()
    }

    /// Returns a kept measurement's progress as of now, and the number of the events that were lost since it was stored.
    pub fn summary_progress(
        &self,
        (measurement, keep): (&Measurement, Keep),
        gaps: &Gaps,
    ) -> Result<(SummaryProgress, u64), PartitionError> {
        // Read first, because retention follows the stored cursor.
        let bounds = self.bounds();
        let oldest = self
            .oldest_enqueued_at()?
            .unwrap_or(bounds.last_enqueued_at);
        let Some(mut progress) = self.stored_progress(keep.id)? else {
            let has_expired = gaps.has_events_before(bounds.begin);
            let progress = SummaryProgress {
                keep,
                next: bounds.begin,
                read_until: if bounds.is_empty() { keep.id } else { oldest },
                read_bytes: self.row().trimmed_bytes,
                oldest: Timestamp::MAX,
                complete_from: if has_expired {
                    oldest
                } else {
                    Timestamp::NEVER
                },
                lost: Vec::new(),
            };
            return Ok((progress, 0));
        };
        let lost = gaps.count_events(progress.next.min(bounds.begin)..bounds.begin);
        if lost > 0 {
            let backlog = if measurement.has_times() {
                LOST_BACKLOG
            } else {
                Duration::ZERO
            };
            let start = progress.read_until.saturating_sub(backlog);
            progress.lost.push(start..Timestamp(oldest.0 + 1));
            if progress.lost.len() > MAX_LOSSES {
                progress.lost[0].start = progress.lost.remove(0).start;
            }
            progress.read_until = oldest;
        }
        (progress.keep, progress.next) = (keep, progress.next.max(bounds.begin));
        Ok((progress, lost))
    }

    /// Returns the size of the events that a measurement has yet to read, or more while it is catching up.
    pub fn unsummarized_bytes(&self, progress: &SummaryProgress) -> u64 {
        self.row()
            .appended_bytes
            .saturating_sub(progress.read_bytes)
    }

    pub fn summary_status(&self, id: Timestamp) -> Result<SummaryStatus, PartitionError> {
        let progress = self.stored_progress(id)?;
        let next = progress
            .as_ref()
            .map_or(SequenceNumber::FIRST, |it| it.next);
        Ok(SummaryStatus {
            bytes: self.summary_bytes(Some(id))?,
            oldest: progress.and_then(|it| it.oldest()),
            pending_since: self
                .events(next, 1, 1)?
                .first()
                .map(|it| it.header.enqueued_at),
        })
    }
}
