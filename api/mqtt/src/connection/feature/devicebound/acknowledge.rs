//! Acknowledgements of cloud-to-device messages.
//!
//! The SDK for C sends no PUBACK for a message that its application abandons, and one for each other
//! message whenever the application is done with it. MQTT wants them in the order of the messages (3.1.1,
//! 4.6), and the framework closes a connection that does not keep to it; the device would then get again
//! what it has acknowledged. So they are taken here, by their packet ids, before the framework sees them.

use std::rc::Rc;

use ntex::service::{Ctx, Middleware, Service};
use ntex_mqtt::v3;
use ntex_mqtt::v3::codec::{Decoded, Packet};
use roost_model::Settlement;

use crate::connection::Connection;

type Session = v3::Session<Rc<Connection>>;

/// Puts itself in front of the framework's handling of packets.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TakeAcknowledgements;

/// The service for all other packets.
pub(crate) struct Others<S>(S);

impl<S> Middleware<S, Session> for TakeAcknowledgements {
    type Service = Others<S>;

    fn create(&self, _: &Session, service: S) -> Others<S> {
        Others(service)
    }
}

impl<S> Service<Session, Decoded> for Others<S>
where
    S: Service<Session, Decoded, Res = Option<Packet>>,
{
    type Res = Option<Packet>;
    type Error = S::Error;

    ntex::forward_bind!(Session, 0);

    async fn ready(&self, context: Ctx<'_, Self, Session>) -> Result<(), S::Error> {
        context.ready(&self.0).await
    }

    async fn call(
        &self,
        packet: Decoded,
        context: Ctx<'_, Self, Session>,
    ) -> Result<Option<Packet>, S::Error> {
        if let Decoded::Packet(Packet::PublishAck { packet_id }, _) = packet {
            let connection = context.st();
            connection.touch();
            // An unknown one is late: the message was acknowledged before, or is to come again.
            if let Some(lock) = connection.features.messages.acknowledge(packet_id) {
                connection.session.settle(lock, Settlement::Complete);
            }
            return Ok(None);
        }
        context.call(&self.0, packet).await
    }

    async fn shutdown(&self, context: Ctx<'_, Self, Session>) {
        context.shutdown(&self.0).await;
    }
}
