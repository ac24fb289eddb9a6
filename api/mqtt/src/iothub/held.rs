//! Keeps telemetry that waits for disk space from blocking twins and methods.
//!
//! | while the disks are full | result |
//! |---|---|
//! | an event that leaves room in the window | waits, and is acknowledged once it is stored |
//! | any other event, and all that follow it | is discarded without a PUBACK. The connection closes once there is space, so that the client sends them again, in order |
//! | another publish | is acknowledged ahead of the events: MQTT 3.1.1, 4.6 orders a server's acknowledgements only within a topic |
//! | a connection that is blocked all the same | closes |

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use roost_edge::Session;
use tokio::time::{Sleep, sleep};

use crate::ending::Ending;

/// How long a blocked connection is still served, so that its client cannot reconnect in a tight loop.
const CLOSE_DELAY: Duration = Duration::from_secs(5);
/// The time that waiting events get for their PUBACKs before the client is made to resend, which avoids duplicates.
const RESEND_DELAY: Duration = Duration::from_secs(2);

/// The telemetry of one connection that the hub has not queued yet.
#[derive(Default)]
pub(super) struct HeldEvents {
    pub(super) count: u32,
    close_timer: Option<Pin<Box<Sleep>>>,
    /// Set once an event has been discarded. Resolves when the client should send it again.
    resend: Option<Pin<Box<dyn Future<Output = ()>>>>,
}

impl HeldEvents {
    /// Returns whether the next event must be discarded.
    pub(super) fn must_discard(&mut self, session: &Arc<Session>, fills_window: bool) -> bool {
        if self.resend.is_none() && fills_window && session.is_out_of_space() {
            let session = Arc::clone(session);
            self.resend = Some(Box::pin(async move {
                session.wait_for_space().await;
                sleep(RESEND_DELAY).await;
            }));
        }
        self.resend.is_some()
    }

    /// Starts the timer if the connection has become blocked, and cancels it if it no longer is.
    pub(super) fn set_blocked(&mut self, is_blocked: bool) {
        if is_blocked != self.close_timer.is_some() {
            self.close_timer = is_blocked.then(|| Box::pin(sleep(CLOSE_DELAY)));
        }
    }

    /// Resolves when the connection must close. It must not be polled again then.
    pub(super) fn poll_close(&mut self, context: &mut Context<'_>) -> Poll<Ending> {
        if let Some(resend) = &mut self.resend
            && resend.as_mut().poll(context).is_ready()
        {
            return Poll::Ready(Ending::Resend);
        }
        match &mut self.close_timer {
            Some(timer) => timer.as_mut().poll(context).map(|()| Ending::DisksFull),
            None => Poll::Pending,
        }
    }
}
