//! Sends events that arrive together as one unit.

use roost_actors::OpenBatch;
use roost_model::Event;

use super::{Receipt, Session};

/// Collects consecutive events of a session, and queues them when it is flushed or dropped. It never waits and never
/// refuses: such events are left to [`Session::send`].
///
/// Flush it before any `await`, because the session's other events wait for it. A whole batch counts as one entry of
/// the hub's queue, so flush it after each event that no window of unacknowledged messages bounds.
///
/// It is not for plain MQTT, whose retained messages are refused one by one.
#[derive(Debug)]
pub struct EventBatch<'a> {
    session: &'a Session,
    /// The events so far, and the size limit of each.
    open: Option<(OpenBatch<'a>, usize)>,
}

/// What [`EventBatch::push`] has done with an event.
#[derive(Debug)]
pub enum Pushed {
    /// The event begins a batch, which has this receipt.
    First(Receipt),
    /// The event is stored if and only if the previous one is.
    Joined,
    /// The event may have to wait or be refused. Pass it to [`Session::send`]; the earlier ones are already queued.
    Declined(Event),
}

impl<'a> EventBatch<'a> {
    /// Creates an empty batch.
    pub fn new(session: &'a Session) -> Self {
        debug_assert!(session.plain_limit.is_none());
        Self {
            session,
            open: None,
        }
    }

    /// Adds an event after the session's earlier ones.
    pub fn push(&mut self, event: Event) -> Pushed {
        let Session { scope, slot, .. } = self.session;
        self.open.take_if(|(batch, _)| batch.is_full());
        let ((batch, limit), pushed) = match &mut self.open {
            Some(open) => (open, Pushed::Joined),
            unopened => {
                let Some((batch, receipt)) = scope.devices.open_batch(slot) else {
                    return Pushed::Declined(event);
                };
                let open = unopened.insert((batch, self.session.max_message_bytes()));
                (open, Pushed::First(Receipt(receipt)))
            }
        };
        let size = event.size();
        if size > *limit {
            self.flush();
            return Pushed::Declined(event);
        }
        batch.push(event);
        scope.metrics.event_received(self.session.protocol, size);
        pushed
    }

    /// Queues the events so far. The next one begins a new batch.
    pub fn flush(&mut self) {
        self.open = None;
    }
}
