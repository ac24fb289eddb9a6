//! Intercepts a session's packets in the order of their arrival, before the framework (ntex-mqtt) handles them.
//!
//! Small telemetry messages are handled here, because the framework's inner layers cost more than the handler. The
//! framework still limits the number of such messages and orders their acknowledgements.

use std::rc::Rc;

use ntex::service::{Ctx, Middleware, Service};
use ntex_mqtt::error::{DispatcherError, SpecViolation};
use ntex_mqtt::v3::codec::{Decoded, Packet};
use ntex_mqtt::{QoS, v3};

use crate::connection::Connection;
use crate::connection::feature::{devicebound, telemetry};
use crate::error::PacketError;

type Session = v3::Session<Rc<Connection>>;

/// Middleware that consumes PUBACKs and small telemetry messages, and counts pending SUBSCRIBE packets.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Intercept;

/// The service that forwards all other packets.
pub(crate) struct InterceptService<S>(S);

impl<S> Middleware<S, Session> for Intercept {
    type Service = InterceptService<S>;

    fn create(&self, _: &Session, service: S) -> InterceptService<S> {
        InterceptService(service)
    }
}

impl<S> Service<Session, Decoded> for InterceptService<S>
where
    S: Service<Session, Decoded, Res = Option<Packet>, Error = DispatcherError<PacketError>>,
{
    type Res = Option<Packet>;
    type Error = S::Error;

    ntex::forward_bind!(Session, 0);

    async fn ready(&self, context: Ctx<'_, Self, Session>) -> Result<(), S::Error> {
        // Boxed, because it rarely runs but is part of every packet's future.
        Box::pin(context.ready(&self.0)).await
    }

    async fn call(
        &self,
        packet: Decoded,
        context: Ctx<'_, Self, Session>,
    ) -> Result<Option<Packet>, S::Error> {
        let connection = context.st();
        let in_progress = &connection.in_progress;
        if let Decoded::Publish(publish, payload, size) = &packet {
            let id = publish.packet_id;
            let is_complete = publish.payload_size as usize == payload.len();
            if in_progress.is_direct(id) {
                if !publish.dup || publish.qos != QoS::AtLeastOnce {
                    return Err(SpecViolation::PacketId_2_2_1_3_Pub.into());
                }
                // Drop the duplicate, because the original will be acknowledged. An incomplete one must be forwarded,
                // because ntex will receive its remaining chunks.
                if is_complete {
                    return Ok(None);
                }
            } else if is_complete
                && let Some(_direct) = in_progress.begin_direct(id, *size)
                && let Some(event) = telemetry::parse(publish, payload, connection.identity())
            {
                // Release the read buffer's page before waiting.
                drop(packet);
                let stored = telemetry::on_event(connection, event, id.is_some()).await;
                stored.map_err(DispatcherError::Service)?;
                return Ok(id.map(|packet_id| Packet::PublishAck { packet_id }));
            }
        }
        let _pending = match packet {
            Decoded::Packet(Packet::PublishAck { packet_id }, _) => {
                devicebound::acknowledge(connection, packet_id);
                return Ok(None);
            }
            Decoded::Packet(Packet::Subscribe { .. }, _) => Some(connection.subscribes.begin()),
            _ => None,
        };
        let _forwarded = in_progress.begin_forwarded();
        // Boxed, so that it does not enlarge the future of directly handled telemetry.
        Box::pin(context.call(&self.0, packet)).await
    }

    async fn shutdown(&self, context: Ctx<'_, Self, Session>) {
        context.shutdown(&self.0).await;
    }
}
