//! Feedback about cloud-to-device messages.

use std::time::Duration;

use roost_model::Timestamp;
use roost_model::limits::FEEDBACK_BATCH_RECORDS;

use super::Reader;
use crate::error::PartitionError;
use crate::table::{FEEDBACK, feedback};

/// Maximum batches scanned in one search.
const MAX_SCANNED: usize = 1024;

impl Reader {
    /// Returns whether a receiver would get a feedback batch now.
    ///
    /// # Errors
    /// Fails on a database error or a corrupt row.
    pub fn has_feedback(&self, at: Timestamp, wait: Duration) -> Result<bool, PartitionError> {
        self.read(|rows, row| {
            let pending = row.feedback_next - row.feedback_begin;
            if pending >= FEEDBACK_BATCH_RECORDS as u64 {
                return Ok(true);
            }
            if pending > 0 {
                let suffix = feedback::record_suffix(row.feedback_begin);
                if let Some(bytes) = rows.get(FEEDBACK, &suffix)?
                    && feedback::decode_record(&bytes)?.at.saturating_add(wait) <= at
                {
                    return Ok(true);
                }
            }
            let (from, to) = feedback::batches();
            for batch in rows.scan(FEEDBACK, &from, &to).take(MAX_SCANNED) {
                if feedback::decode_batch(&batch?.1)?.is_available(at) {
                    return Ok(true);
                }
            }
            Ok(false)
        })
    }

    /// Returns whether any unlocked feedback has expired.
    ///
    /// # Errors
    /// Fails on a database error or a corrupt row.
    pub fn has_expired_feedback(
        &self,
        at: Timestamp,
        ttl: Duration,
    ) -> Result<bool, PartitionError> {
        self.read(|rows, row| {
            if row.feedback_begin < row.feedback_next {
                let suffix = feedback::record_suffix(row.feedback_begin);
                if let Some(bytes) = rows.get(FEEDBACK, &suffix)?
                    && feedback::decode_record(&bytes)?.at.saturating_add(ttl) <= at
                {
                    return Ok(true);
                }
            }
            let (from, to) = feedback::batches();
            for batch in rows.scan(FEEDBACK, &from, &to).take(MAX_SCANNED) {
                let batch = feedback::decode_batch(&batch?.1)?;
                let is_held = batch.lock.is_some_and(|lock| lock.is_valid(at));
                if batch.expires_at <= at && !is_held {
                    return Ok(true);
                }
            }
            Ok(false)
        })
    }
}
