//! Keeps telemetry that waits for disk space from blocking twins and methods.
//!
//! Their publishes are acknowledged ahead of it: MQTT 3.1.1, 4.6 orders a server's acknowledgements only within a topic.
//! If that does not help, the connection is closed, and the SDK sends its messages again on a new one.

use std::pin::Pin;
use std::task::Context;
use std::time::Duration;

use tokio::time::{Sleep, sleep};

/// How long a blocked connection is still served, so that its client cannot reconnect in a tight loop.
const CLOSE_DELAY: Duration = Duration::from_secs(5);

/// The telemetry of one connection that the hub has not queued yet.
#[derive(Default)]
pub(super) struct HeldEvents {
    pub(super) count: u32,
    /// The C# SDK fails its connection at a PUBACK that is not for its oldest publish (`OrderedTwoPhaseWorkQueue.cs`).
    pub(super) needs_ordered_acks: bool,
    close_timer: Option<Pin<Box<Sleep>>>,
}

impl HeldEvents {
    pub(super) fn new(needs_ordered_acks: bool) -> Self {
        Self {
            needs_ordered_acks,
            ..Self::default()
        }
    }

    /// Starts the timer if the connection has become blocked, and cancels it if it no longer is.
    pub(super) fn set_blocked(&mut self, is_blocked: bool) {
        if is_blocked != self.close_timer.is_some() {
            self.close_timer = is_blocked.then(|| Box::pin(sleep(CLOSE_DELAY)));
        }
    }

    /// Polls the timer, and returns whether the connection must close.
    pub(super) fn is_close_due(&mut self, context: &mut Context<'_>) -> bool {
        let timer = self.close_timer.as_mut();
        timer.is_some_and(|timer| timer.as_mut().poll(context).is_ready())
    }
}
