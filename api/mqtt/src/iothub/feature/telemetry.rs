//! Telemetry: `devices/{device}[/modules/{module}]/messages/events/{bag}` from the device.

use std::num::NonZeroU16;
use std::sync::Arc;

use roost_edge::{EventBatch, Pushed, Receipt, Refusal, Session};
use roost_model::{ErrorCode, Identity};
use tokio::time::{Instant, sleep_until};

use crate::connection::{Outcome, RequestKind};
use crate::ending::Ending;
use crate::error::PacketError;
use crate::iothub::{Event, IotHub, Link};
use crate::topic::after_identity;
use crate::topic::bag::Bag;

/// The application property that marks a message with the RETAIN flag. The message itself is not retained.
pub(crate) const RETAINED: (&str, &str) = ("mqtt-retain", "true");

/// A message that the hub has queued, refused or discarded.
pub(crate) struct Queued {
    packet_id: Option<NonZeroU16>,
    bytes: usize,
    /// `None` if it was discarded.
    receipt: Option<Result<Receipt, Refusal>>,
}

/// Returns the property bag if `topic` is the telemetry topic of `identity`.
pub(crate) fn parse_topic<'a>(topic: &'a str, identity: &Identity) -> Option<&'a str> {
    match after_identity(topic, identity)?.strip_prefix("/messages/events")? {
        "" => Some(""),
        rest => rest.strip_prefix('/'),
    }
}

/// Returns the properties of a message or will with this property bag and RETAIN flag.
pub(crate) fn properties(bag: &str, retain: bool) -> Bag {
    let mut bag = Bag::parse(bag);
    if retain {
        bag.add(RETAINED);
    }
    bag
}

/// Adds the message of a packet of `size` bytes to `batch` or, if it may have to wait, starts a request for it.
pub(super) fn publish(
    client: &mut IotHub,
    link: &mut Link,
    batch: &mut EventBatch<'_>,
    packet_id: Option<NonZeroU16>,
    size: usize,
    event: roost_model::Event,
) -> Result<(), Ending> {
    let fills_window = !link.has_room_after(1, size);
    if client.held.must_discard(&client.session, fills_window) {
        return Ok(());
    }
    let bytes = event.body.len();
    let outcome = match batch.push(event) {
        Pushed::First(receipt) => Outcome::Queued(receipt, bytes),
        Pushed::Joined => Outcome::Joined(bytes),
        Pushed::Declined(event) => {
            let deadline = client.held.add(&client.session, client.sdk.max_hold_time());
            let request = send(Arc::clone(&client.session), packet_id, event, deadline);
            return link.start(client, packet_id, size, RequestKind::Message, request);
        }
    };
    if packet_id.is_some() {
        link.publishes.push(packet_id, 1, size, outcome);
    } else {
        // Nothing waits for this receipt, so no later message may share it.
        batch.flush();
        link.worker.metrics.accepted(false, bytes);
    }
    Ok(())
}

/// Queues a message at the hub, behind the session's earlier ones, or discards it at `deadline`.
async fn send(
    session: Arc<Session>,
    packet_id: Option<NonZeroU16>,
    event: roost_model::Event,
    deadline: Option<Instant>,
) -> Event {
    let bytes = event.body.len();
    let expiry = async {
        Box::pin(sleep_until(deadline?)).await;
        Some(())
    };
    let receipt = tokio::select! {
        biased;
        Some(()) = expiry => None,
        receipt = session.send_or_hold(event) => Some(receipt),
    };
    Event::Queued(Queued {
        packet_id,
        bytes,
        receipt,
    })
}

/// A message of QoS 1 now waits until it is durable. One of QoS 0 is done, so that a burst does not fill the window.
pub(crate) fn on_queued(
    client: &mut IotHub,
    link: &mut Link,
    queued: Queued,
) -> Result<(), Ending> {
    client.held.count -= 1;
    let Some(receipt) = queued.receipt else {
        client.held.begin_discarding(&client.session);
        if let Some(id) = queued.packet_id {
            link.publishes.discard(id);
        }
        return Ok(());
    };
    let receipt = receipt.map_err(|refusal| match refusal.code() {
        ErrorCode::ThrottlingException if client.session.is_out_of_space() => Ending::DisksFull,
        _ => PacketError::Hub(refusal).into(),
    })?;
    match queued.packet_id {
        Some(id) => link
            .publishes
            .resolve(id, Outcome::Queued(receipt, queued.bytes)),
        None => link.worker.metrics.accepted(false, queued.bytes),
    }
    Ok(())
}
