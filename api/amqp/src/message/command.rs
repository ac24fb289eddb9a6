//! A back end's message to a device.

use bytes::Bytes;
use roost_actors::client::MessageDraft;
use roost_edge::Refusal;
use roost_model::limits::MAX_MESSAGE_ID_CHARS;
use roost_model::{Acknowledge, ErrorCode, Identity, SystemProperty, Timestamp};

use super::content::to_event;
use crate::address::{IdEncoding, message_target};
use crate::codec::message::Message;

const ACKNOWLEDGE: &str = "iothub-ack";

/// The recipient of a message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Recipient {
    pub(crate) to: Identity,
    /// The fallback if `to` does not exist. Set when the sender's id encoding is unknown.
    pub(crate) fallback: Option<Identity>,
}

impl Recipient {
    fn read(to: &str, id_encoding: Option<IdEncoding>) -> Option<Recipient> {
        let read = |id_encoding| message_target(to, id_encoding);
        let (to, fallback) = match id_encoding {
            Some(id_encoding) => (read(id_encoding)?, None),
            None => match (read(IdEncoding::Plain), read(IdEncoding::Encoded)) {
                (Some(plain), decoded) => (plain, decoded),
                (None, decoded) => (decoded?, None),
            },
        };
        let fallback = fallback.filter(|other| *other != to);
        Some(Recipient { to, fallback })
    }
}

/// Decodes a message and its recipient. `id_encoding` is the sender's id encoding, if known.
///
/// # Errors
/// 400004 if the message is malformed, names no device, has an unknown `iothub-ack`, or has control characters in a
/// system property, which could not be delivered over HTTPS.
pub(crate) fn decode_command(
    payload: &Bytes,
    id_encoding: Option<IdEncoding>,
) -> Result<(Recipient, MessageDraft), Refusal> {
    let invalid = |reason: String| Refusal::new(ErrorCode::ArgumentInvalid, reason);
    let message = Message::decode(payload).map_err(|error| invalid(error.to_string()))?;
    let mut content = to_event(&message).map_err(|error| invalid(error.to_string()))?;
    let to = content.system_property(SystemProperty::To).unwrap_or("");
    let recipient = Recipient::read(to, id_encoding)
        .ok_or_else(|| invalid("`to` must be /devices/{id}/messages/devicebound".to_owned()))?;
    content
        .system
        .retain(|(name, _)| *name != SystemProperty::To);
    let acknowledge = remove_property(&mut content.properties, ACKNOWLEDGE);
    let acknowledge = match acknowledge.as_deref() {
        None | Some("") => Acknowledge::None,
        Some(text) => Acknowledge::parse(text).ok_or_else(|| {
            invalid("iothub-ack must be none, positive, negative or full".to_owned())
        })?,
    };
    let has_control = |(_, value): &&(SystemProperty, String)| value.chars().any(char::is_control);
    if let Some((property, _)) = content.system.iter().find(has_control) {
        let name = property.name();
        return Err(invalid(format!(
            "the value of {name} has control characters"
        )));
    }
    let id = content.system_property(SystemProperty::MessageId);
    if id.is_some_and(|id| id.chars().count() > MAX_MESSAGE_ID_CHARS) {
        let reason = format!("message-id must have at most {MAX_MESSAGE_ID_CHARS} characters");
        return Err(invalid(reason));
    }
    let expires_at = content
        .system_property(SystemProperty::AbsoluteExpiryTime)
        .and_then(|text| Timestamp::parse_iso(text).ok())
        // SDKs write the year 1 or 1970 for no expiry.
        .filter(|at| !at.is_never());
    if expires_at.is_none() {
        let expiry = SystemProperty::AbsoluteExpiryTime;
        content.system.retain(|(name, _)| *name != expiry);
    }
    let draft = MessageDraft {
        content,
        acknowledge,
        expires_at,
    };
    Ok((recipient, draft))
}

fn remove_property(properties: &mut Vec<(String, Option<String>)>, name: &str) -> Option<String> {
    let at = properties.iter().position(|(key, _)| key == name)?;
    properties.remove(at).1
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::message::{MessageId, Properties};
    use crate::codec::{Encode as _, Map};

    fn encoded(to: &str, app_properties: Map) -> Bytes {
        let message = Message {
            properties: Some(Properties {
                to: Some(to.to_owned()),
                ..Properties::default()
            }),
            application_properties: Some(app_properties),
            ..Message::data(&b"go"[..])
        };
        message.to_bytes()
    }

    #[test]
    fn a_command_carries_its_recipient_and_feedback_mode() {
        let app_properties = Map::new().string("iothub-ack", "full").string("k", "v");
        let bytes = encoded("/devices/a%2Bb/messages/devicebound", app_properties);
        let (recipient, draft) = decode_command(&bytes, Some(IdEncoding::Encoded)).unwrap();
        assert_eq!(recipient.to.to_string(), "a+b");
        assert_eq!(draft.acknowledge, Acknowledge::Full);
        assert_eq!(draft.expires_at, None);
        assert_eq!(draft.content.properties.len(), 1);
        assert_eq!(draft.content.body, "go");
        assert!(draft.content.system.is_empty(), "only the hub sets `to`");
    }

    #[test]
    fn an_id_is_decoded_for_senders_that_encode_it() {
        let read = |id_encoding| {
            let recipient =
                Recipient::read("/devices/a%3Ab/messages/devicebound", id_encoding).unwrap();
            let fallback = recipient.fallback.map(|other| other.to_string());
            (recipient.to.to_string(), fallback)
        };
        assert_eq!(read(Some(IdEncoding::Encoded)), ("a:b".into(), None));
        assert_eq!(read(Some(IdEncoding::Plain)), ("a%3Ab".into(), None));
        assert_eq!(read(None), ("a%3Ab".into(), Some("a:b".into())));
        let plain = Recipient::read("/devices/ab/messages/devicebound", None).unwrap();
        assert_eq!(plain.fallback, None);
    }

    #[test]
    fn control_characters_in_system_properties_are_refused_as_over_https() {
        let command_with_ids = |id: &str, correlation: &str| {
            let message = Message {
                properties: Some(Properties {
                    to: Some("/devices/d/messages/devicebound".to_owned()),
                    message_id: Some(MessageId::String(id.to_owned())),
                    correlation_id: Some(MessageId::String(correlation.to_owned())),
                    ..Properties::default()
                }),
                ..Message::data(&b"go"[..])
            };
            decode_command(&message.to_bytes(), None)
        };
        for (id, correlation, name) in [
            ("a\u{1b}[2J", "c", "message-id"),
            ("a\u{9b}2J", "c", "message-id"),
            ("a", "c\n", "correlation-id"),
        ] {
            let refusal = command_with_ids(id, correlation).unwrap_err();
            assert_eq!(refusal.code(), ErrorCode::ArgumentInvalid);
            assert!(refusal.to_string().contains(name), "{refusal}");
        }
        assert!(command_with_ids("a b-1:é", "c").is_ok());
    }

    #[test]
    fn an_invalid_recipient_or_feedback_mode_is_refused() {
        let to = "/devices/d/messages/devicebound";
        for bytes in [
            encoded("/devices/d", Map::new()),
            encoded("", Map::new()),
            encoded(to, Map::new().string("iothub-ack", "maybe")),
            Bytes::from_static(b"no message"),
        ] {
            let refusal = decode_command(&bytes, None).unwrap_err();
            assert_eq!(refusal.code(), ErrorCode::ArgumentInvalid);
        }
    }
}
