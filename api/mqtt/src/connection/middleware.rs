//! Intercepts a session's packets in the order of their arrival, before the framework handles them.

use std::rc::Rc;

use ntex::service::{Ctx, Middleware, Service};
use ntex_mqtt::v3;
use ntex_mqtt::v3::codec::{Decoded, Packet};

use crate::connection::Connection;
use crate::connection::feature::devicebound;

type Session = v3::Session<Rc<Connection>>;

/// Middleware that consumes PUBACKs and counts pending SUBSCRIBE packets.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Intercept;

/// The service that forwards all other packets.
pub(crate) struct Others<S>(S);

impl<S> Middleware<S, Session> for Intercept {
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
        let connection = context.st();
        let _pending = match packet {
            Decoded::Packet(Packet::PublishAck { packet_id }, _) => {
                devicebound::acknowledge(connection, packet_id);
                return Ok(None);
            }
            Decoded::Packet(Packet::Subscribe { .. }, _) => Some(connection.subscribes.begin()),
            _ => None,
        };
        context.call(&self.0, packet).await
    }

    async fn shutdown(&self, context: Ctx<'_, Self, Session>) {
        context.shutdown(&self.0).await;
    }
}
