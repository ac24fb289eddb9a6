//! Handles a session's SUBSCRIBE, UNSUBSCRIBE, PINGREQ and DISCONNECT packets.

use std::rc::Rc;

use ntex_mqtt::QoS;
use ntex_mqtt::v3::control::{Subscribe, Unsubscribe};
use ntex_mqtt::v3::{self, ProtocolMessage, ProtocolMessageAck};
use roost_model::Channel;

use crate::connection::{Connection, feature};
use crate::error::{Ending, PacketError};

/// Maximum number of filters per packet. This limit is specific to Roost.
const MAX_FILTERS: usize = 100;

pub(crate) async fn on_control_packet(
    session: &v3::Session<Rc<Connection>>,
    message: ProtocolMessage,
) -> Result<ProtocolMessageAck, PacketError> {
    session.touch();
    match message {
        ProtocolMessage::Subscribe(packet) => subscribe(session, packet).await,
        ProtocolMessage::Unsubscribe(packet) => unsubscribe(session, packet).await,
        ProtocolMessage::Disconnect(packet) => {
            session.set_ending(Ending::Disconnected);
            // Closing the socket would cancel the handlers of messages that are not queued yet.
            session.await_queued().await;
            Ok(packet.ack())
        }
        ProtocolMessage::Ping(packet) => Ok(packet.ack()),
        ProtocolMessage::PublishRelease(packet) => Ok(packet.ack()),
    }
}

/// Grants QoS 1 at most, and returns 0x80 for forbidden filters. The leader records the subscription before SUBACK is
/// sent, so every later call finds the device subscribed.
async fn subscribe(
    connection: &Connection,
    mut packet: Subscribe,
) -> Result<ProtocolMessageAck, PacketError> {
    check_filter_count(packet.iter_mut().count())?;
    let mut affected = Vec::new();
    let mut refused = Vec::new();
    for mut subscription in &mut packet {
        let filter = subscription.topic();
        let channels = feature::channels(filter, connection.identity());
        if channels.is_empty() {
            refused.push(filter.chars().take(200).collect::<String>());
            subscription.fail();
            continue;
        }
        let qos = match subscription.qos() {
            QoS::AtMostOnce => QoS::AtMostOnce,
            QoS::AtLeastOnce | QoS::ExactlyOnce => QoS::AtLeastOnce,
        };
        let is_acknowledged = qos == QoS::AtLeastOnce;
        connection
            .subscriptions
            .add(filter, &channels, is_acknowledged);
        affected.extend(channels);
        subscription.confirm(qos);
    }
    log_refused_filters(connection, &refused);
    update_hub_subscriptions(connection, &affected).await?;
    Ok(packet.ack())
}

/// Logs one line for all refused filters of a packet.
fn log_refused_filters(connection: &Connection, refused: &[String]) {
    let Some(filter) = refused.first() else {
        return;
    };
    connection.worker.metrics.filters_refused(refused.len());
    let peer = &connection.peer;
    let id = connection.identity();
    let hub = connection.session.hub_label();
    tracing::warn!(
        hub, %peer, %id, ?filter, filters = refused.len(),
        "subscription refused: the filter matches no topic available to this identity"
    );
}

/// Limits the filters of one packet, as they are handled on a thread that serves other devices.
fn check_filter_count(filters: usize) -> Result<(), PacketError> {
    if filters > MAX_FILTERS {
        Err(PacketError::ManyFilters(filters))
    } else {
        Ok(())
    }
}

async fn unsubscribe(
    connection: &Connection,
    packet: Unsubscribe,
) -> Result<ProtocolMessageAck, PacketError> {
    check_filter_count(packet.iter().count())?;
    let mut affected = Vec::new();
    for filter in packet.iter() {
        connection.subscriptions.remove(filter);
        affected.extend(feature::channels(filter, connection.identity()));
    }
    update_hub_subscriptions(connection, &affected).await?;
    Ok(packet.ack())
}

/// Updates the hub's subscriptions to the `affected` channels to match the client's filters. Without a leader it waits,
/// because SDKs subscribe to twin responses as part of their first twin request.
async fn update_hub_subscriptions(
    connection: &Connection,
    affected: &[Channel],
) -> Result<(), PacketError> {
    let subscriptions = &connection.subscriptions;
    let change = subscriptions.change(affected);
    subscriptions.mark_requested(&change);
    let changed = connection
        .session
        .subscribe_with_retry(move |channels| change.apply(channels));
    subscriptions.set_confirmed(changed.await?);
    Ok(())
}
