//! Feedback about cloud-to-device messages, for back ends.

use std::time::Duration;

use roost_partition::{LockFeedback, SettleFeedback};

use crate::leader::{Leadership, ServeAtLeader};
use crate::node::random;
use crate::wire::error::storage_error;
use crate::wire::queue::{ReceiveFeedback, SettleFeedbackBatch};
use crate::wire::request::Answer;

/// Proposes only when a batch is ready, so polling costs no log entries.
impl ServeAtLeader for ReceiveFeedback {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        let limits = leadership.context.limits();
        let wait = Duration::from_secs(limits.feedback_batch_seconds.into());
        let ready = leadership.reader().has_feedback(leadership.now(), wait);
        if !ready.map_err(storage_error)? {
            return Ok(None);
        }
        let operation = LockFeedback {
            seed: random::next_u64()?,
            duration: Duration::from_secs(limits.devicebound_lock_seconds.into()),
            wait,
            limits: leadership.queue_limits(),
        };
        let locked = leadership.propose(operation).await?;
        Ok(locked.map(|(token, batch)| (token, *batch)))
    }
}

impl ServeAtLeader for SettleFeedbackBatch {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        let operation = SettleFeedback {
            token: self.lock,
            how: self.how,
            limits: leadership.queue_limits(),
        };
        leadership.propose(operation).await
    }
}
