//! Locks a feedback batch for a receiver.

use std::time::Duration;

use roost_model::limits::FEEDBACK_BATCH_RECORDS;
use roost_model::queue::Lock;
use roost_model::{ConnectionEpoch, FeedbackBatch, LockToken};

use crate::context::{Context, Stop};
use crate::error::PartitionError;
use crate::queue_limits::QueueLimits;
use crate::table::{FEEDBACK, feedback};

/// Maximum batches scanned in one search.
const MAX_SCANNED: usize = 1024;

/// Locks the oldest unlocked batch. If there is none, builds a new batch from pending records, provided that
/// [`FEEDBACK_BATCH_RECORDS`] are pending or the oldest has waited long enough. Records of identities that
/// were deleted or recreated are dropped. Never refused.
///
/// Source: IoT Hub developer guide, cloud-to-device messages, message feedback.
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct LockFeedback {
    /// Randomness for lock tokens.
    pub seed: u64,
    /// How long the receiver may hold the batch.
    pub duration: Duration,
    /// How long to wait for a batch to fill.
    pub wait: Duration,
    /// How long feedback is kept.
    pub limits: QueueLimits,
}

type LockedBatch = Option<(LockToken, Box<FeedbackBatch>)>;

impl LockFeedback {
    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<LockedBatch, Stop> {
        let Some((number, mut batch)) = self
            .find_unlocked(context)?
            .map_or_else(|| self.build_batch(context), |batch| Ok(Some(batch)))?
        else {
            return Ok(None);
        };
        let token = LockToken::new(number, context.row.partition.get(), self.seed);
        batch.lock = Some(Lock {
            token,
            until: context.at.saturating_add(self.duration),
            receiver: ConnectionEpoch(0),
        });
        let value = feedback::encode_batch(&batch);
        context
            .tx
            .put(FEEDBACK, &feedback::batch_suffix(number), value);
        Ok(Some((token, Box::new(batch))))
    }

    /// Returns an existing batch that is not locked.
    fn find_unlocked(
        &self,
        context: &mut Context<'_>,
    ) -> Result<Option<(u64, FeedbackBatch)>, PartitionError> {
        let (from, to) = feedback::batches();
        let mut empty = Vec::new();
        let mut found = None;
        for row in context.tx.rows(FEEDBACK, &from, &to).take(MAX_SCANNED) {
            let (suffix, value) = row?;
            let mut batch = feedback::decode_batch(&value)?;
            if !batch.is_available(context.at) {
                continue;
            }
            batch.records = self.filter_current(context, std::mem::take(&mut batch.records))?;
            if batch.records.is_empty() {
                empty.push(suffix);
                continue;
            }
            found = Some((feedback::number_of(&suffix)?, batch));
            break;
        }
        for suffix in empty {
            context.tx.delete(FEEDBACK, &suffix);
        }
        Ok(found)
    }

    /// Builds a batch from pending records, if there are enough or the oldest has waited long enough.
    fn build_batch(
        &self,
        context: &mut Context<'_>,
    ) -> Result<Option<(u64, FeedbackBatch)>, PartitionError> {
        let begin = context.row.feedback_begin;
        let pending = context.row.feedback_next - begin;
        let is_full = pending >= FEEDBACK_BATCH_RECORDS as u64;
        let Some(oldest) = context.feedback_record(begin)? else {
            return Ok(None);
        };
        if !is_full && context.at < oldest.at.saturating_add(self.wait) {
            return Ok(None);
        }
        let mut records = Vec::new();
        for number in begin..begin + pending.min(FEEDBACK_BATCH_RECORDS as u64) {
            records.extend(context.feedback_record(number)?);
            context
                .tx
                .delete(FEEDBACK, &feedback::record_suffix(number));
            context.row.feedback_begin = number + 1;
        }
        let batch = FeedbackBatch {
            at: context.at,
            expires_at: oldest.at.saturating_add(self.limits.feedback_ttl),
            delivery_count: 0,
            lock: None,
            records: self.filter_current(context, records)?,
        };
        // A batch takes the number of its first record.
        Ok((!batch.records.is_empty() && batch.is_available(context.at)).then_some((begin, batch)))
    }

    fn filter_current(
        &self,
        context: &Context<'_>,
        records: Vec<roost_model::FeedbackRecord>,
    ) -> Result<Vec<roost_model::FeedbackRecord>, PartitionError> {
        let mut current = Vec::with_capacity(records.len());
        for record in records {
            if context.is_current(&record)? {
                current.push(record);
            }
        }
        Ok(current)
    }
}
