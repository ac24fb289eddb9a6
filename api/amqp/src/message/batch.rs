//! Batched messages.

use bytes::Bytes;
use roost_model::Event;

use super::content::{InvalidContent, to_event};
use crate::codec::message::{Body, Message};

/// `message-format` of a delivery whose data sections are messages of their own.
pub(crate) const BATCH_FORMAT: u32 = 0x8001_3700;

/// Decodes a delivery into one event or, for a batch, one per data section, up to `limit`.
///
/// # Errors
/// [`InvalidContent`] for the first invalid message, which fails the whole batch.
pub(crate) fn decode_events(
    message_format: u32,
    payload: &Bytes,
    limit: usize,
) -> Result<Vec<Event>, InvalidContent> {
    let message = Message::decode(payload)?;
    if message_format != BATCH_FORMAT {
        return Ok(vec![to_event(&message)?]);
    }
    let Body::Data(messages) = &message.body else {
        return Err(InvalidContent::Body);
    };
    // Check the count before decoding: an empty message is five bytes on the wire and a hundred in memory.
    if messages.len() > limit {
        return Err(InvalidContent::TooMany(limit));
    }
    messages
        .iter()
        .map(|section| to_event(&Message::decode(section)?))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::Encode as _;

    #[test]
    fn a_batch_yields_one_event_per_section() {
        let section = |text: &'static str| Message::data(text.as_bytes()).to_bytes();
        let batch = Message {
            body: Body::Data(vec![section("a"), section("b")]),
            ..Message::default()
        };
        let events = decode_events(BATCH_FORMAT, &batch.to_bytes(), 2).unwrap();
        let bodies: Vec<_> = events.iter().map(|event| &event.body[..]).collect();
        assert_eq!(bodies, [b"a", b"b"]);
        let refused = decode_events(BATCH_FORMAT, &batch.to_bytes(), 1).unwrap_err();
        assert_eq!(refused, InvalidContent::TooMany(1));
        // Without the format the sections are the body.
        let event = decode_events(0, &Message::data(&b"a"[..]).to_bytes(), 2).unwrap();
        assert_eq!(event.len(), 1);
    }

    #[test]
    fn a_batch_with_a_malformed_message_is_refused() {
        let batch = Message::data(&b"no message"[..]);
        assert!(decode_events(BATCH_FORMAT, &batch.to_bytes(), 2).is_err());
    }
}
