//! SUBSCRIBE packets that later requests must not overtake.
//!
//! Small clients subscribe and ask for their twin without waiting for SUBACK. ntex-mqtt queues each SUBSCRIBE behind
//! the one before, and handles a PUBLISH at once. The response, or a change of the twin, would then find no subscription.

use std::cell::Cell;

use tokio::sync::Notify;

/// Counts the SUBSCRIBE packets that were read and are not yet applied.
#[derive(Debug, Default)]
pub(super) struct PendingSubscribes {
    count: Cell<u32>,
    none_left: Notify,
}

/// A guard that counts one SUBSCRIBE as pending.
pub(super) struct Pending<'a>(&'a PendingSubscribes);

impl PendingSubscribes {
    pub(super) fn begin(&self) -> Pending<'_> {
        self.count.set(self.count.get() + 1);
        Pending(self)
    }

    /// Waits until no SUBSCRIBE is pending.
    pub(super) async fn wait(&self) {
        if self.count.get() > 0 {
            // Boxed, so that it does not enlarge the futures of other packet handlers.
            Box::pin(self.none_left.notified()).await;
        }
    }
}

impl Drop for Pending<'_> {
    fn drop(&mut self) {
        self.0.count.set(self.0.count.get() - 1);
        if self.0.count.get() == 0 {
            self.0.none_left.notify_waiters();
        }
    }
}
