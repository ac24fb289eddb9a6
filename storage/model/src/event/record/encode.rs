//! Record encoding. See [`super`] for the layout.

use bytes::{BufMut as _, BytesMut};

use super::{HEADER_LEN, KEY_SEPARATOR, PREFIX_LEN, VERSION, key_len};
use crate::event::{AuthMethod, Event, EventKind, MessageSource, varint};
use crate::id::{ConnectionEpoch, Generation, Identity};

/// An event's authenticated sender. Separate from the [`Event`], so that a device cannot spoof it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Origin<'a> {
    pub identity: &'a Identity,
    pub generation: Generation,
    pub auth: AuthMethod,
    pub source: MessageSource,
    /// The epoch of the sender's session, or 0 if it has none (a one-shot HTTPS request).
    pub epoch: ConnectionEpoch,
    /// The event's sequence number in its session, for deduplication. 0 without a session.
    pub sequence: u64,
}

/// Appends the record of an event to `out`, with its length in front.
///
/// # Panics
///
/// If the record were longer than `u32::MAX` bytes. The message limit that every edge enforces
/// ([`crate::limits::Limits::max_message_bytes`]) is far below that.
pub fn encode_record(out: &mut BytesMut, origin: &Origin<'_>, event: &Event) {
    encode_record_as(out, origin, origin.source.into(), event);
}

/// Like [`encode_record`], with `source` in place of the origin's.
///
/// # Panics
///
/// As [`encode_record`].
pub fn encode_record_as(out: &mut BytesMut, origin: &Origin<'_>, source: EventKind, event: &Event) {
    let length = encoded_len(origin.identity, event);
    let length_field = u32::try_from(length - PREFIX_LEN).expect("a record is shorter than 4 GiB");
    out.reserve(length);
    let start = out.len();
    let (scope, kind) = origin.auth.codes();
    out.put_u32_le(length_field);
    out.put_slice(&[VERSION, source.code(), scope, kind]);
    out.put_u64_le(origin.epoch.get());
    out.put_u64_le(origin.sequence);
    out.put_u64_le(origin.generation.get());
    // The cast cannot truncate: the key holds two ids of at most 128 bytes each.
    out.put_u16_le(key_len(origin.identity) as u16);
    out.put_slice(origin.identity.device.as_str().as_bytes());
    if let Some(module) = &origin.identity.module {
        out.put_u8(KEY_SEPARATOR);
        out.put_slice(module.as_str().as_bytes());
    }
    varint::put(out, event.system.len() as u64);
    for (property, value) in &event.system {
        out.put_u8(property.code());
        varint::put(out, value.len() as u64);
        out.put_slice(value.as_bytes());
    }
    varint::put(out, event.properties.len() as u64);
    for (name, value) in &event.properties {
        varint::put(out, name.len() as u64);
        out.put_slice(name.as_bytes());
        match value {
            None => varint::put(out, 0),
            Some(value) => {
                varint::put(out, value.len() as u64 + 1);
                out.put_slice(value.as_bytes());
            }
        }
    }
    out.put_slice(&event.body);
    debug_assert_eq!(out.len() - start, length);
}

/// Returns the number of bytes that [`encode_record`] appends.
fn encoded_len(identity: &Identity, event: &Event) -> usize {
    let text = |length: usize| varint::len(length as u64) + length;
    let system: usize = event
        .system
        .iter()
        .map(|(_, value)| 1 + text(value.len()))
        .sum();
    let properties: usize = event
        .properties
        .iter()
        .map(|(name, value)| {
            let value = value
                .as_ref()
                .map_or(1, |value| varint::len(value.len() as u64 + 1) + value.len());
            text(name.len()) + value
        })
        .sum();
    HEADER_LEN
        + key_len(identity)
        + varint::len(event.system.len() as u64)
        + system
        + varint::len(event.properties.len() as u64)
        + properties
        + event.body.len()
}
