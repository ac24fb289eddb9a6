//! Settles a locked feedback batch.

use roost_model::queue::BatchFate;
use roost_model::{LockToken, Settlement};

use crate::context::{Context, Stop};
use crate::queue_limits::QueueLimits;
use crate::rejection::Rejection;
use crate::table::{FEEDBACK, feedback};

/// Completes, abandons or rejects a feedback batch. Fails with [`Rejection::LockLost`] if the token is not valid.
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct SettleFeedback {
    pub token: LockToken,
    /// The receiver's disposition; a rejected batch is deleted.
    pub how: Settlement,
    /// How often a batch may be abandoned.
    pub limits: QueueLimits,
}

impl SettleFeedback {
    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<(), Stop> {
        let suffix = feedback::batch_suffix(self.token.sequence());
        let found = context.tx.get(FEEDBACK, &suffix)?;
        let mut batch = feedback::decode_batch(&found.ok_or(Rejection::LockLost)?)?;
        let deliveries = self.limits.feedback_deliveries;
        let fate = batch
            .settle(self.token, self.how, context.at, deliveries)
            .map_err(|_| Rejection::LockLost)?;
        match fate {
            BatchFate::Dropped => context.tx.delete(FEEDBACK, &suffix),
            BatchFate::Kept => context
                .tx
                .put(FEEDBACK, &suffix, feedback::encode_batch(&batch)),
        }
        Ok(())
    }
}
