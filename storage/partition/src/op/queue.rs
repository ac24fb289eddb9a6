//! The operations on cloud-to-device messages and on feedback about them.

mod dead_letters;
mod enqueue;
mod lock;
mod lock_feedback;
mod purge;
mod settle;
mod settle_feedback;
mod sweep;

pub use dead_letters::{DeleteDeadLetters, ResubmitDeadLetter};
pub use enqueue::{EnqueueMessage, Enqueued, Hold};
pub use lock::{LockMessages, Locked};
pub use lock_feedback::LockFeedback;
pub use purge::{PurgeQueue, Purged};
pub use settle::SettleMessage;
pub use settle_feedback::SettleFeedback;
pub use sweep::{SweepQueues, Swept};
