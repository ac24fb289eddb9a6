//! Receives device telemetry, as single messages or batches.

use futures::future::try_join_all;
use roost_edge::{Cause, EventBatch, Pushed, Receipt, Refusal, Session};
use roost_model::{ErrorCode, Event, Identity, Limits};

use crate::backlog::DeliveryGuard;
use crate::connection::{Connection, Done};
use crate::engine::Delivery;
use crate::message;

impl Connection {
    /// Queues events behind the device's earlier ones, as soon as there is room in the hub's queue; they
    /// are settled when they are durable.
    pub(super) fn on_telemetry(
        &mut self,
        identity: &Identity,
        delivery: &Delivery,
        guard: DeliveryGuard,
    ) {
        let link = delivery.link;
        let id = delivery.delivery;
        let settled = delivery.settled;
        let events = match self.decode_telemetry(delivery) {
            Ok(events) => events,
            Err(refusal) => {
                self.edge.note_undelivered(identity, &refusal);
                return self.send_outcome(link, id, Err(refusal));
            }
        };
        let device = self.devices.get_mut(identity);
        let Some((device, session)) = device.and_then(|device| {
            let session = device.session.clone()?;
            Some((device, session))
        }) else {
            let code = ErrorCode::ConnectionForcefullyClosedOnNewConnection;
            let session_ended = Refusal::new(code, "the session has ended");
            return self.send_outcome(link, id, Err(session_ended));
        };
        let turn = device.next_turn();
        let may_reject = !self.client.discards_rejected_events();
        self.start_work(async move {
            let queued = turn.await;
            let receipts = queue(&session, events, settled, may_reject).await;
            drop(queued);
            let result = match receipts {
                Ok(receipts) if !settled => try_join_all(receipts).await.map(drop),
                queued => queued.map(drop),
            };
            drop(guard);
            match result {
                // The link is about to be detached. Unlike a rejection, that lets the SDKs send the message again.
                Err(refusal) if refusal.cause() == Cause::Superseded => Done::Nothing,
                result => Done::Outcome {
                    link,
                    delivery: id,
                    result,
                },
            }
        });
    }

    /// Returns the events in a delivery, checked against the hub's limits.
    fn decode_telemetry(&self, delivery: &Delivery) -> Result<Vec<Event>, Refusal> {
        let limits = self.edge.limits();
        let limit = limits.max_batch_messages;
        let decoded = message::decode_events(delivery.message_format, &delivery.payload, limit);
        let mut events =
            decoded.map_err(|invalid| Refusal::new(invalid.code(), invalid.to_string()))?;
        check_sizes(&events, &limits)?;
        events.iter_mut().for_each(strip_reserved_properties);
        Ok(events)
    }
}

/// Checks the size of each event and the total size of a batch.
fn check_sizes(events: &[Event], limits: &Limits) -> Result<(), Refusal> {
    let too_large = |reason: String| Refusal::new(ErrorCode::MessageTooLarge, reason);
    if let Some(event) = events
        .iter()
        .find(|event| event.size() > limits.max_message_bytes)
    {
        let size = event.size();
        let limit = limits.max_message_bytes;
        return Err(too_large(format!(
            "the message has {size} bytes; at most {limit} are allowed"
        )));
    }
    let total: usize = events.iter().map(Event::size).sum();
    if events.len() > 1 && total > limits.max_batch_bytes {
        let limit = limits.max_batch_bytes;
        return Err(too_large(format!(
            "a batch must have at most {limit} bytes"
        )));
    }
    Ok(())
}

/// Queues events. With `may_reject`, a rate limit refuses the first immediately, so that it does not hold up the
/// connection's other devices. Later events wait instead, because a batch must not be stored partially.
async fn queue(
    session: &Session,
    events: Vec<Event>,
    is_settled: bool,
    may_reject: bool,
) -> Result<Vec<Receipt>, Refusal> {
    let mut receipts = Vec::new();
    let mut batch = EventBatch::new(session);
    for event in events {
        let receipt = match batch.push(event) {
            Pushed::First(receipt) => receipt,
            Pushed::Joined => continue,
            Pushed::Declined(event) if !may_reject => session.send_or_hold(event).await?,
            Pushed::Declined(event) if receipts.is_empty() => session.try_send(event).await?,
            Pushed::Declined(event) => session.send(event).await?,
        };
        receipts.push(receipt);
        if is_settled {
            // Only the hub's queue bounds events whose outcome nobody awaits.
            batch.flush();
        }
    }
    Ok(receipts)
}

/// Removes the system properties that only the hub may set.
fn strip_reserved_properties(event: &mut Event) {
    event.system.retain(|(name, _)| name.is_device_settable());
}
