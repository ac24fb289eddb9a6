//! Keeps telemetry that waits for disk space from blocking twins and methods.
//!
//! | while the disks are full | result |
//! |---|---|
//! | an event that leaves room in the window | waits, and is acknowledged once it is stored |
//! | any other event, and all that follow it | is discarded without a PUBACK. The connection closes once there is space, so that the client sends them again, in order |
//! | an event whose client is about to publish a copy, and all that wait with it | is discarded in the same way |
//! | another publish | is acknowledged ahead of the events: MQTT 3.1.1, 4.6 orders a server's acknowledgements only within a topic |
//! | a connection that is blocked all the same | closes |

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use roost_edge::Session;
use tokio::time::{Instant, Sleep, sleep};

use crate::ending::Ending;

/// How long a blocked connection is still served, so that its client cannot reconnect in a tight loop.
const CLOSE_DELAY: Duration = Duration::from_secs(5);
/// The time that waiting events get for their PUBACKs before the client is made to resend, which avoids duplicates.
const RESEND_DELAY: Duration = Duration::from_secs(2);

/// The telemetry of one connection that the hub has not queued yet.
#[derive(Default)]
pub(super) struct HeldEvents {
    pub(super) count: u32,
    /// When the waiting events are discarded, if the client limits their wait.
    deadline: Option<Instant>,
    close_timer: Option<Pin<Box<Sleep>>>,
    /// Set once an event has been discarded. Resolves when the client should send it again.
    resend: Option<Pin<Box<dyn Future<Output = ()>>>>,
}

impl HeldEvents {
    /// Returns whether the next event must be discarded.
    pub(super) fn must_discard(&mut self, session: &Arc<Session>, fills_window: bool) -> bool {
        if fills_window && session.is_out_of_space() {
            self.begin_discarding(session);
        }
        self.resend.is_some()
    }

    pub(super) fn begin_discarding(&mut self, session: &Arc<Session>) {
        self.resend.get_or_insert_with(|| {
            let session = Arc::clone(session);
            Box::pin(async move {
                session.wait_for_space().await;
                sleep(RESEND_DELAY).await;
            })
        });
    }

    /// Counts a waiting event, and returns when to discard it. Events that wait together share that time, so that none
    /// is stored behind a discarded one.
    pub(super) fn add(&mut self, session: &Session, limit: Option<Duration>) -> Option<Instant> {
        if self.count == 0 || self.deadline.is_none() {
            let limit = limit.filter(|_| session.is_out_of_space());
            self.deadline = limit.map(|limit| Instant::now() + limit);
        }
        self.count += 1;
        self.deadline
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
