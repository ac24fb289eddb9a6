//! Telemetry: `devices/{device}[/modules/{module}]/messages/events/{bag}` from the device.

use bytes::Bytes;
use ntex_mqtt::{QoS, v3};
use roost_edge::Receipt;
use roost_model::{Event, Identity};
use tokio::task::{unconstrained, yield_now};

use crate::connection::Connection;
use crate::error::PacketError;
use crate::topic::after_identity;
use crate::topic::bag::Bag;

/// The application property that marks a message with the RETAIN flag. The message itself is not retained.
pub(crate) const RETAINED: (&str, &str) = ("mqtt-retain", "true");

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

/// Converts a fully received PUBLISH to an event. Returns `None` if it is not valid telemetry from `identity`.
pub(crate) fn parse(
    packet: &v3::codec::Publish,
    payload: &[u8],
    identity: &Identity,
) -> Option<Event> {
    let bag = parse_topic(&packet.topic, identity)?;
    if packet.qos == QoS::ExactlyOnce || packet.topic.contains(['#', '+']) {
        return None;
    }
    Some(properties(bag, packet.retain).into_event(Bytes::copy_from_slice(payload)))
}

/// Like [`on_message`], for the result of [`parse`].
pub(crate) async fn on_event(
    connection: &Connection,
    event: Event,
    acknowledged: bool,
) -> Result<(), PacketError> {
    let size = event.body.len();
    connection.touch();
    connection.session.check_payload(size)?;
    let guard = unconstrained(connection.order_lock.lock()).await;
    let receipt = unconstrained(connection.session.send(event)).await?;
    drop(guard);
    complete(connection, receipt, acknowledged, size).await
}

/// Stores a message. Resolves when it is durable for QoS 1, but as soon as it is queued for QoS 0, so that a burst does
/// not fill the receive window.
pub(super) async fn on_message(
    connection: &Connection,
    packet: v3::Publish,
    bag: Bag,
) -> Result<(), PacketError> {
    let acknowledged = packet.qos() != QoS::AtMostOnce;
    let size = packet.payload_size();

    // ntex handles its whole read buffer at once. Without `unconstrained`, tokio's budget of 128 operations would delay
    // messages even though the hub has room for them.
    let receipt = unconstrained(enqueue(connection, packet, bag)).await?;
    complete(connection, receipt, acknowledged, size).await
}

/// Waits until a queued message may be acknowledged, and counts it.
async fn complete(
    connection: &Connection,
    receipt: Receipt,
    acknowledged: bool,
    size: usize,
) -> Result<(), PacketError> {
    if acknowledged {
        receipt.await?;
        // The hub completes messages in batches. Yielding lets the rest of the batch run, so that all acknowledgements
        // share one write.
        yield_now().await;
    }
    connection.worker.metrics.accepted(acknowledged, size);
    Ok(())
}

/// Queues a message at the hub, in order of arrival.
async fn enqueue(
    connection: &Connection,
    packet: v3::Publish,
    bag: Bag,
) -> Result<Receipt, PacketError> {
    let _guard = connection.order_lock.lock().await;
    let body = connection.read_payload(packet).await?;
    Ok(connection.session.send(bag.into_event(body)).await?)
}
