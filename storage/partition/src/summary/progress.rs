//! Reads the progress of summaries, and detects the events that they have missed.

use bincode::{Decode, Encode};
use roost_model::telemetry::{Keep, Measurement};
use roost_model::{SequenceNumber, Timestamp};

use crate::error::PartitionError;
use crate::reader::Reader;
use crate::table::gaps::Gaps;
use crate::table::summary_progress::SummaryProgress;

/// Beyond this number of losses, the oldest two become one.
const MAX_LOSSES: usize = 64;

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
            // A message can have readings with any earlier time of their own.
            let start = if measurement.has_times() {
                Timestamp::NEVER
            } else {
                progress.read_until
            };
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
