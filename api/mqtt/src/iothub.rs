//! The dialect of IoT Hub: MQTT 3.1.1 with fixed topics for telemetry, twins, methods, messages and streams.
//!
//! No handler holds up the connection. What has to wait for the hub runs as a request, and returns as an [`Event`].

mod feature;
mod filter;
mod handshake;
mod held;
mod subscribe;
mod subscriptions;

use std::future::poll_fn;
use std::num::NonZeroU16;
use std::sync::Arc;
use std::task::Poll;

use ntex_mqtt::MqttProtocolError;
use ntex_mqtt::error::SpecViolation;
use ntex_mqtt::v5::codec::DisconnectReasonCode as Code;
use roost_broker::AckKind;
use roost_edge::client_exceptions::mqtt::MqttClient;
use roost_edge::{
    CloseReason, Delivery, Departure, EventBatch, Receipt, Refusal, Session, TroubleKind,
};
use roost_model::{ErrorCode, Identity};

use self::feature::{FeatureState, credentials, devicebound, telemetry, twin};
pub(crate) use self::handshake::{accept, check_login};
use self::held::HeldEvents;
use self::subscriptions::Subscriptions;
use crate::codec::{Inbound, Incoming};
use crate::connection::{self, Dialect, Pending, Rules};
use crate::ending::Ending;
use crate::error::PacketError;

type Link = connection::Link<IotHub>;

/// The session of a device or module.
pub(crate) struct IotHub {
    session: Arc<Session>,
    subscriptions: Subscriptions,
    /// The ids of the SUBSCRIBE and UNSUBSCRIBE packets that wait for the hub.
    subscribing: Vec<NonZeroU16>,
    features: FeatureState,
    held: HeldEvents,
    sdk: MqttClient,
}

/// A delivery from the hub, or the result of a request.
pub(crate) enum Event {
    Delivery(Delivery),
    Queued(telemetry::Queued),
    Twin(Box<twin::Answered>),
    Renewal(Box<credentials::Answered>),
    Subscribed(Box<subscribe::Changed>),
    /// The subscriptions before a PINGREQ are answered.
    Ping,
}

impl Dialect for IotHub {
    const RULES: Rules = Rules {
        max_pending: usize::MAX,
        max_pending_bytes: 256 << 10,
        has_min_read_rate: true,
        has_keep_alive_while_blocked: false,
        outlives_socket: false,
        reads_before_stop: true,
    };
    type Receipt = Receipt;
    type Event = Event;

    fn names(&self) -> (&str, &Identity) {
        (self.session.hub_label(), self.session.identity())
    }

    async fn on_packet(&mut self, link: &mut Link, packet: Incoming) -> Result<(), Ending> {
        match packet {
            Incoming::Publish(inbound) => return self.on_publishes(link, inbound),
            Incoming::PublishHeader(bytes) => self.check_payload(bytes)?,
            Incoming::Progress => {}
            Incoming::Ack(AckKind::Ack, id) => devicebound::acknowledge(self, id),
            Incoming::Ack(..) => {
                let reason = "Received ack with a packet id that is not in flight";
                return Err(violation(MqttProtocolError::generic_violation(reason)));
            }
            Incoming::PublishRelease(id) if self.is_in_use(link, id) => {
                return Err(unexpected(
                    0x62,
                    "PublishRelease packet before PublishReceived",
                ));
            }
            Incoming::PublishRelease(id) => link.packets.complete(id, false),
            // The client cannot receive the response, and has no use for the change.
            Incoming::Subscribe(..) | Incoming::Unsubscribe(..) if !link.packets.io.is_active() => {
            }
            Incoming::Subscribe(id, filters) => self.on_subscribe(link, id, &filters)?,
            Incoming::Unsubscribe(id, filters) => self.on_unsubscribe(link, id, &filters)?,
            Incoming::Ping => self.on_ping(link)?,
            Incoming::Connect(_) => {
                return Err(unexpected(
                    0x10,
                    "[MQTT-3.1.0-2] Second CONNECT packet is received",
                ));
            }
            Incoming::Disconnect { publishes_will, .. } => {
                return Err(Ending::Disconnected { publishes_will });
            }
        }
        Ok(())
    }

    /// MQTT 3.1.1 can refuse a publish only by closing the connection.
    fn on_refused(
        &mut self,
        _: &Link,
        _: &Pending<Receipt>,
        refusal: &Refusal,
    ) -> Result<(), Ending> {
        Err(PacketError::Hub(refusal.clone()).into())
    }

    async fn wait(&mut self, can_send: bool) -> Result<Event, Ending> {
        let next = poll_fn(|context| {
            if let Poll::Ready(ending) = self.held.poll_close(context) {
                return Poll::Ready(Err(ending));
            }
            self.session
                .poll_delivery(can_send, context)
                .map_err(Ending::Closed)
        });
        next.await.map(Event::Delivery)
    }

    fn on_event(&mut self, link: &mut Link, event: Event) -> Result<(), Ending> {
        match event {
            Event::Delivery(delivery) => feature::deliver(self, link, delivery),
            Event::Queued(queued) => telemetry::on_queued(self, link, queued)?,
            Event::Twin(answered) => twin::on_answered(self, link, *answered)?,
            Event::Renewal(answered) => credentials::on_answered(self, link, *answered),
            Event::Subscribed(changed) => self.on_changed(link, *changed)?,
            Event::Ping => link.pong(),
        }
        Ok(())
    }

    fn write(&mut self, link: &mut Link) -> Result<(), Ending> {
        let waits_for_space = self.held.count > 0 && self.session.is_out_of_space();
        if waits_for_space && !self.sdk.needs_ordered_acks() {
            link.acknowledge_delayed();
        }
        self.held.set_blocked(waits_for_space && link.is_blocked());
        Ok(())
    }

    fn before_close(&mut self, link: &Link) {
        credentials::interrupt(self, link);
    }

    fn on_ending(&mut self, ending: Ending) -> Ending {
        let ending = match (ending, self.session.close_reason()) {
            // The request failed because the session had ended.
            (
                Ending::Packet(PacketError::Hub(_) | PacketError::TwinUnanswered(_)),
                Some(reason),
            ) => Ending::Closed(reason),
            (Ending::Malformed(error), _) => violation(MqttProtocolError::Decode(error)),
            (Ending::Unexpected(first_byte), _) => {
                unexpected(first_byte, "Packet of the type is not expected from client")
            }
            (Ending::ReadTimeout, _) => violation(MqttProtocolError::ReadTimeout),
            (Ending::WriteTimeout, _) => violation(MqttProtocolError::WriteTimeout),
            (ending, _) => ending,
        };
        if !ending.is_by_client() {
            self.session.set_close_cause(&ending);
        }
        // The hub records the refusals of messages that reach it.
        if let Ending::Violation(Code::QosNotSupported, _)
        | Ending::Packet(PacketError::ForeignTopic(_)) = ending
        {
            let refusal = Refusal::new(ErrorCode::ArgumentInvalid, ending.to_string());
            self.session
                .note_refusal(TroubleKind::MessageRefused, &refusal);
        }
        ending
    }

    async fn detach(self, ending: &Ending) {
        self.session.detach(departure(ending)).await;
    }
}

impl IotHub {
    fn identity(&self) -> &Identity {
        self.session.identity()
    }

    /// Handles a PUBLISH and those that follow it in the read buffer. Their telemetry is queued as one batch, even if a
    /// later packet ends the connection.
    fn on_publishes(&mut self, link: &mut Link, first: Inbound) -> Result<(), Ending> {
        let session = Arc::clone(&self.session);
        let mut batch = EventBatch::new(&session);
        self.on_publish(link, &mut batch, first)?;
        while let Some(packet) = link.take_buffered_publish()? {
            self.on_publish(link, &mut batch, packet)?;
        }
        Ok(())
    }

    fn on_publish(
        &mut self,
        link: &mut Link,
        batch: &mut EventBatch<'_>,
        packet: Inbound,
    ) -> Result<(), Ending> {
        if packet.topic.contains(['#', '+']) {
            return Err(spec_violation(SpecViolation::Pub_3_3_2_2));
        }
        if let Some(id) = packet.packet_id.filter(|id| self.is_in_use(link, *id)) {
            // The PUBACK of the original also answers a duplicate.
            if packet.is_duplicate && packet.qos == 1 && link.publishes.contains(id) {
                return Ok(());
            }
            return Err(spec_violation(SpecViolation::PacketId_2_2_1_3_Pub));
        }
        if packet.qos == 2 {
            let reason = "QoS 2 is not supported on IoT Hub topics: publish with QoS 0 or 1";
            return Err(Ending::Violation(Code::QosNotSupported, reason.to_owned()));
        }
        self.check_payload(packet.payload_bytes)?;
        feature::publish(self, link, batch, packet)
    }

    fn on_ping(&mut self, link: &mut Link) -> Result<(), Ending> {
        if self.subscribing.is_empty() {
            return self.on_event(link, Event::Ping);
        }
        let session = Arc::clone(&self.session);
        link.start_control(self, async move {
            session.wait_for_subscriptions().await;
            Event::Ping
        })
    }

    fn check_payload(&self, bytes: usize) -> Result<(), PacketError> {
        Ok(self.session.check_payload(bytes)?)
    }

    fn is_in_use(&self, link: &Link, id: NonZeroU16) -> bool {
        link.publishes.contains(id) || self.subscribing.contains(&id)
    }
}

/// Returns [`Departure::Clean`] if the will must not be published: the client sent DISCONNECT, or the hub moved its
/// session. This includes a takeover, which is how devices renew their tokens.
fn departure(ending: &Ending) -> Departure {
    match ending {
        Ending::Disconnected { .. }
        | Ending::Stopping
        | Ending::Closed(CloseReason::Superseded | CloseReason::Shutdown) => Departure::Clean,
        _ => Departure::Lost,
    }
}

/// This dialect describes violations in ntex-mqtt's words, which cite the clause of the standard.
fn violation(error: MqttProtocolError) -> Ending {
    Ending::protocol_error(&error.to_string())
}

fn spec_violation(clause: SpecViolation) -> Ending {
    violation(MqttProtocolError::spec(clause))
}

fn unexpected(first_byte: u8, reason: &str) -> Ending {
    Ending::protocol_error(&format!(
        "Protocol violation: {reason}; received packet with type `{first_byte:08b}`"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_disconnect_takeover_or_shutdown_suppresses_the_will() {
        let is_clean = |ending| departure(&ending) == Departure::Clean;
        assert!(is_clean(Ending::Disconnected {
            publishes_will: false
        }));
        assert!(is_clean(Ending::Closed(CloseReason::Superseded)));
        assert!(is_clean(Ending::Stopping));
        assert!(!is_clean(Ending::PeerGone(None)));
        assert!(!is_clean(Ending::KeepAlive));
        assert!(!is_clean(Ending::Closed(CloseReason::TokenExpired)));
        assert!(!is_clean(Ending::ReadTimeout));
    }
}
