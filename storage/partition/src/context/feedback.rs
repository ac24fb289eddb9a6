//! Feedback about cloud-to-device messages.

use roost_model::{FeedbackRecord, Identity};

use super::Context;
use crate::error::PartitionError;
use crate::queue_limits::QueueLimits;
use crate::table::FEEDBACK;
use crate::table::feedback;

impl Context<'_> {
    /// Queues a feedback record, if any, evicting the oldest when the queue is full.
    pub(crate) fn add_feedback(&mut self, record: Option<FeedbackRecord>, limits: &QueueLimits) {
        let Some(record) = record else { return };
        let pending = self.row.feedback_next - self.row.feedback_begin;
        if pending >= u64::from(limits.feedback_records.max(1)) {
            let oldest = feedback::record_suffix(self.row.feedback_begin);
            self.tx.delete(FEEDBACK, &oldest);
            self.row.feedback_begin += 1;
            self.tally.feedback_dropped(1);
        }
        let suffix = feedback::record_suffix(self.row.feedback_next);
        self.row.feedback_next += 1;
        let value = feedback::encode_record(&record);
        self.tx.put(FEEDBACK, &suffix, value);
    }

    /// Reads a pending feedback record.
    pub(crate) fn feedback_record(
        &self,
        number: u64,
    ) -> Result<Option<FeedbackRecord>, PartitionError> {
        self.tx
            .get(FEEDBACK, &feedback::record_suffix(number))?
            .map(|bytes| feedback::decode_record(&bytes))
            .transpose()
    }

    /// Returns whether the record's identity still exists with the same generation.
    pub(crate) fn is_current(&self, record: &FeedbackRecord) -> Result<bool, PartitionError> {
        let identity: &Identity = &record.identity;
        let found = self.identity(identity)?;
        Ok(found.is_some_and(|found| found.generation == record.generation))
    }
}
