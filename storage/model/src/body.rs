//! Decodes the bodies of messages for all their readers. Stored bytes never change.
//!
//! ```text
//! bytes ─► gzip, by its header ─┬─► begins with { or [ ───────────────────────────────► text
//!                               ├─► the first decoder that matches ─┬─► CBOR, MessagePack ─► tree
//!                               ├─► the content type ───────────────┘   or protobuf
//!                               └─► anything else ────────────────────────────────────► text
//! ```
//!
//! Twins choose nothing, because a changed tag would garble older messages.

mod decoder;
mod number;
mod payload;
mod protobuf;
mod text;
mod tree;

use std::borrow::Cow;
use std::io::Read as _;

use flate2::bufread::GzDecoder;
use serde_json::Value as Json;

use self::decoder::Codec;
pub use self::decoder::{BodyFormat, Decoder, Decoders};
pub(crate) use self::number::large_integer_in;
pub use self::number::number_in;
pub(crate) use self::payload::Payload;
pub(crate) use self::text::{TextEncoding, declared_encoding, trim};
pub use self::text::{escaped_units, replace_lone_surrogates};
use crate::event::{Record, raw};

/// The maximum number of values in a tree. An empty array or object counts as one.
pub(crate) const MAX_VALUES: usize = 8192;
const MAX_DEPTH: usize = 32;
const MAX_INFLATED_BYTES: usize = 1 << 20;

/// A decoded body.
#[derive(Debug)]
pub(crate) enum Content<'a> {
    /// JSON or other text. Unless it `is_exact`, invalid characters were replaced.
    Text {
        text: Cow<'a, str>,
        is_exact: bool,
    },
    Tree(Json),
}

/// Why a body has no values.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Unreadable {
    #[error("the body is binary, and no decoder matches it")]
    Binary,
    #[error("the body is not valid {format}: {reason:.128}")]
    Malformed {
        format: &'static str,
        reason: String,
    },
    #[error("the body has more than {MAX_VALUES} values or {MAX_DEPTH} levels")]
    TooManyValues,
    #[error("the body has more than {0}")]
    TooLarge(&'static str),
}

impl Unreadable {
    pub(crate) fn malformed(format: &'static str, reason: impl ToString) -> Self {
        let reason = reason.to_string();
        Self::Malformed { format, reason }
    }
}

/// Turns a body into text or a tree.
pub(crate) fn decode<'a>(
    payload: &Payload<'a>,
    decoders: &Decoders,
) -> Result<Content<'a>, Unreadable> {
    let Some(size) = inflated_size(payload.bytes) else {
        return decode_inflated(payload.bytes, payload, decoders);
    };
    if size > MAX_INFLATED_BYTES {
        return Err(Unreadable::TooLarge("1 MiB after gzip"));
    }
    let mut bytes = Vec::with_capacity(size);
    let mut inflating = GzDecoder::new(payload.bytes).take(size as u64 + 1);
    let result = inflating.read_to_end(&mut bytes);
    result.map_err(|error| Unreadable::malformed("gzip", error))?;
    if bytes.len() != size || !inflating.into_inner().into_inner().is_empty() {
        return Err(Unreadable::malformed(
            "gzip",
            "it is not exactly one member",
        ));
    }
    Ok(match decode_inflated(&bytes, payload, decoders)? {
        Content::Text { text, is_exact } => Content::Text {
            text: text.into_owned().into(),
            is_exact,
        },
        Content::Tree(tree) => Content::Tree(tree),
    })
}

fn decode_inflated<'a>(
    bytes: &'a [u8],
    payload: &Payload<'_>,
    decoders: &Decoders,
) -> Result<Content<'a>, Unreadable> {
    match decoders.codec_for(payload).filter(|_| !is_json(bytes)) {
        Some(Codec::Cbor) => tree::from_cbor(bytes).map(Content::Tree),
        Some(Codec::MessagePack) => tree::from_message_pack(bytes).map(Content::Tree),
        Some(Codec::Protobuf(message)) => protobuf::decode(message, bytes).map(Content::Tree),
        None => {
            let encoding = text::encoding_of(payload.content_type, payload.content_encoding);
            // In the other encodings, a zero follows the bracket.
            let encoding = encoding.filter(|_| !is_json(bytes) || bytes[1] == 0);
            let encoding = encoding.unwrap_or(TextEncoding::Utf8);
            let exact = encoding.decode(bytes);
            let is_exact = exact.is_some();
            let text = exact.or_else(|| encoding.decode_lossy(bytes));
            let text = text.ok_or(Unreadable::Binary)?;
            Ok(Content::Text { text, is_exact })
        }
    }
}

/// Returns whether a body is compressed or in a binary format.
pub(crate) fn is_encoded(payload: &Payload<'_>, decoders: &Decoders) -> bool {
    !is_json(payload.bytes)
        && (inflated_size(payload.bytes).is_some() || decoders.codec_for(payload).is_some())
}

/// Returns whether the first byte opens an object or an array. No usual binary message begins like that.
fn is_json(bytes: &[u8]) -> bool {
    matches!(bytes, [b'{' | b'[', _, ..])
}

/// Returns a body as measurements, rules and histories read it. Text that is not JSON becomes a string, and a bare `nan`,
/// `inf` or `Infinity` is null.
pub(crate) fn read(payload: &Payload<'_>, decoders: &Decoders) -> Result<Json, Unreadable> {
    let (text, is_exact) = match decode(payload, decoders)? {
        Content::Tree(tree) => return Ok(tree),
        Content::Text { text, is_exact } => (text, is_exact),
    };
    let parsed = serde_json::from_str::<Json>(&text).or_else(|_| {
        let repaired = replace_lone_surrogates(&text);
        serde_json::from_slice(&number::replace_non_finite(repaired.as_bytes()))
    });
    match parsed {
        // A shorter text cannot exceed the limits.
        Ok(tree) if text.len() <= 2 * MAX_DEPTH => Ok(tree),
        Ok(tree) if count_values(&tree, MAX_DEPTH).is_some_and(|it| it <= MAX_VALUES) => Ok(tree),
        Ok(_) => Err(Unreadable::TooManyValues),
        Err(error) if begins_like_json(&text) && !text.contains('\0') => {
            Err(Unreadable::malformed("JSON", error))
        }
        Err(_) if !is_exact || text.contains(|it: char| it.is_control() && !it.is_whitespace()) => {
            Err(Unreadable::Binary)
        }
        Err(_) => Ok(Json::from(text.trim_ascii())),
    }
}

/// Returns the size of a record, plus that of its body after gzip. Readers charge this to their budgets.
pub fn decoded_size(record: &Record) -> usize {
    let inflated = raw::body(record.raw()).and_then(inflated_size);
    record.raw().len() + inflated.unwrap_or(0).min(MAX_INFLATED_BYTES)
}

/// Returns the size that a gzip member declares (RFC 1952, 2.3.1), or `None` for other bytes.
fn inflated_size(bytes: &[u8]) -> Option<usize> {
    let size = bytes.strip_prefix(&[0x1f, 0x8b, 8])?.last_chunk()?;
    Some(u32::from_le_bytes(*size) as usize)
}

/// Returns whether text begins like an object or a list of them, unlike a log line such as `[info] started`.
fn begins_like_json(text: &str) -> bool {
    let start = text.trim_start_matches(|it: char| it == '[' || it.is_ascii_whitespace());
    start.starts_with('{')
}

/// Returns the number of values, or `None` if one is nested more than `depth` levels deep.
fn count_values(value: &Json, depth: usize) -> Option<usize> {
    let count = |child: &Json| count_values(child, depth.checked_sub(1)?);
    let sum: Option<usize> = match value {
        Json::Array(items) => items.iter().map(count).sum(),
        Json::Object(members) => members.values().map(count).sum(),
        _ => Some(1),
    };
    sum.map(|sum| sum.max(1))
}

#[cfg(test)]
mod tests;
