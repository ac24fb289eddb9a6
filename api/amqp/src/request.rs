//! Request-response messaging on `$cbs` and `$management`.

use bytes::Bytes;

use crate::backlog::DeliveryGuard;
use crate::codec::message::{Body, Message, MessageId, Properties};
use crate::codec::{Encode as _, Map, Value};
use crate::engine::SessionId;

/// The destination of a response.
#[derive(Debug)]
pub(crate) struct ReplyTo {
    /// The session of the request.
    pub(crate) session: SessionId,
    /// The request's `reply-to` address.
    pub(crate) address: Option<String>,
    /// The correlation id, echoed with its original type.
    pub(crate) correlation: Option<MessageId>,
    /// Holds the request's credit until the response is sent.
    pub(crate) request: DeliveryGuard,
}

impl ReplyTo {
    pub(crate) fn of(session: SessionId, message: &Message, request: DeliveryGuard) -> ReplyTo {
        let properties = message.properties.as_ref();
        ReplyTo {
            session,
            address: properties.and_then(|properties| properties.reply_to.clone()),
            correlation: properties.and_then(|properties| {
                let message_id = properties.message_id.clone();
                message_id.or_else(|| properties.correlation_id.clone())
            }),
            request,
        }
    }

    /// Encodes a response with an HTTP-style status. Source: AMQP management. Clients require the status to be an int.
    pub(crate) fn response(&self, status: i32, description: &str, body: &Value) -> Bytes {
        let message = Message {
            properties: Some(Properties {
                correlation_id: self.correlation.clone(),
                ..Properties::default()
            }),
            application_properties: Some(
                Map::new()
                    .string("status-code", status)
                    .string("status-description", description)
                    // Older clients expect these property names.
                    .string("statusCode", status)
                    .string("statusDescription", description),
            ),
            body: Body::value(body),
            ..Message::default()
        };
        message.to_bytes()
    }
}

/// Returns an application property as a string. Binary is accepted, because some clients send it.
pub(crate) fn property<'m>(message: &'m Message, name: &str) -> Option<&'m str> {
    match message.application_properties.as_ref()?.get(name)? {
        Value::Binary(bytes) => std::str::from_utf8(bytes).ok(),
        value => value.as_text(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backlog::Backlog;
    use crate::engine::LinkId;

    #[test]
    fn a_response_preserves_the_type_of_the_request_id() {
        for id in [
            MessageId::Ulong(0),
            MessageId::Uuid([3; 16]),
            MessageId::String("x".into()),
        ] {
            let guard = Backlog::default().hold(LinkId::for_test(0), 0, Default::default());
            let request = Message {
                properties: Some(Properties {
                    message_id: Some(id.clone()),
                    reply_to: Some("cbs".into()),
                    ..Properties::default()
                }),
                ..Message::default()
            };
            let reply = ReplyTo::of(SessionId::for_test(0), &request, guard);
            assert_eq!(reply.address.as_deref(), Some("cbs"));
            let bytes = reply.response(200, "OK", &Value::Null);
            let response = Message::decode(&bytes).unwrap();
            assert_eq!(response.properties.unwrap().correlation_id, Some(id));
            let app_properties = response.application_properties.unwrap();
            assert_eq!(app_properties.get("status-code"), Some(&Value::Int(200)));
        }
    }
}
