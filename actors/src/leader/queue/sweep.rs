//! Dead-letters expired messages and drops expired feedback.

use std::time::Duration;

use roost_model::Timestamp;
use roost_model::feed::{Category, Operation, Severity};
use roost_partition::{PartitionError, SweepQueues};

use crate::leader::Leadership;
use crate::wire::error::{Refused, storage_error};

/// The maximum number of messages expired per log entry.
const BATCH_MESSAGES: u32 = 256;
/// Sweeps overlap by this time, because clocks may be set back a little.
const CLOCK_OVERLAP: Duration = Duration::from_secs(10);
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);

/// Leader task: removes expired messages and feedback.
pub(crate) async fn sweep_expired(leadership: Leadership) {
    let mut swept_until = Timestamp(0);
    let mut reported = leadership.reader().expired_messages();
    loop {
        tokio::time::sleep(SWEEP_INTERVAL).await;
        if let Err(refused) = sweep_once(&leadership, &mut swept_until).await {
            tracing::debug!(?refused, "cannot remove expired messages");
        }
        // Locking and enqueueing also dead-letter expired messages.
        let total = leadership.reader().expired_messages();
        if total > reported {
            let expired = Operation::new(Category::C2DCommands, "messageExpired")
                .with("count", total - reported);
            let reason =
                "messages expired before their devices completed them, and are dead letters";
            leadership
                .context
                .record(expired.because(Severity::Warning, reason));
        }
        reported = total;
    }
}

async fn sweep_once(leadership: &Leadership, swept_until: &mut Timestamp) -> Result<(), Refused> {
    loop {
        let from = *swept_until;
        let now = leadership.now();
        if !is_due(leadership, from, now).map_err(storage_error)? {
            // If the clock was set back, `swept_until` moves back too, because new messages then get earlier expiry
            // times.
            *swept_until = now.saturating_sub(CLOCK_OVERLAP);
            return Ok(());
        }
        let operation = SweepQueues {
            from,
            most: BATCH_MESSAGES,
            limits: leadership.queue_limits(),
        };
        let swept = leadership.propose(operation).await?;
        if !swept.more {
            return Ok(());
        }
    }
}

fn is_due(
    leadership: &Leadership,
    from: Timestamp,
    now: Timestamp,
) -> Result<bool, PartitionError> {
    let reader = leadership.reader();
    let ttl = leadership.queue_limits().feedback_ttl;
    Ok(reader.has_expired(from, now)? || reader.has_expired_feedback(now, ttl)?)
}
