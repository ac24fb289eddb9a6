//! Turns CBOR and MessagePack into the tree that the same data has in JSON.

use std::cell::Cell;
use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde::de::{self, DeserializeSeed, Deserializer, IgnoredAny, VariantAccess as _, Visitor};
use serde_json::{Map, Value as Json};

use super::{MAX_DEPTH, MAX_VALUES, Unreadable};
use crate::time::Timestamp;

/// The tag of `[exponent, mantissa]` (RFC 8949, 3.4.4).
const DECIMAL_FRACTION: u64 = 4;
/// MessagePack's extension type for timestamps.
const TIMESTAMP: i8 = -1;

/// The room that is left in a tree.
#[derive(Clone, Copy)]
pub(super) struct Limits<'a> {
    /// The number of values so far. It exceeds the maximum once either limit is passed.
    values: &'a Cell<usize>,
    depth: usize,
}

/// The result of reading a whole body. `None` if it is past the limits.
struct Root(Option<Json>);

/// Reads a CBOR tag and its value.
struct Tagged<'a>(Limits<'a>);

pub(super) fn from_cbor(mut bytes: &[u8]) -> Result<Json, Unreadable> {
    let root = ciborium::de::from_reader_with_buffer(&mut bytes, &mut [0; 256]);
    let root = root.map_err(|error| match error {
        ciborium::de::Error::Io(_) => "it ends too early".to_owned(),
        ciborium::de::Error::Syntax(offset) => format!("wrong syntax at byte {offset}"),
        ciborium::de::Error::Semantic(_, reason) => reason,
        ciborium::de::Error::RecursionLimitExceeded => "it has too many levels".to_owned(),
    });
    finish("CBOR", root, bytes)
}

pub(super) fn from_message_pack(mut bytes: &[u8]) -> Result<Json, Unreadable> {
    let root = rmp_serde::from_read(&mut bytes).map_err(|error| error.to_string());
    finish("MessagePack", root, bytes)
}

fn finish(
    format: &'static str,
    root: Result<Root, String>,
    rest: &[u8],
) -> Result<Json, Unreadable> {
    let Root(tree) = root.map_err(|reason| Unreadable::malformed(format, reason))?;
    match (tree, rest.len()) {
        (None, _) => Err(Unreadable::TooManyValues),
        (Some(tree), 0) => Ok(tree),
        (_, rest) => Err(Unreadable::malformed(
            format,
            format!("{rest} bytes follow its value"),
        )),
    }
}

/// Returns the number that a sender has meant by a 32-bit float: 21.3, not 21.299999237060547.
pub(super) fn from_f32(number: f32) -> Json {
    if number.fract() == 0.0 {
        return f64::from(number).into();
    }
    number
        .to_string()
        .parse::<f64>()
        .map_or(Json::Null, Json::from)
}

/// Returns a time as ISO 8601, or null if it is before 1970.
pub(super) fn from_unix_time(seconds: i64, nanos: u32) -> Json {
    let Ok(seconds @ 1..) = u64::try_from(seconds) else {
        return Json::Null;
    };
    let millis = Timestamp::from_secs(seconds)
        .0
        .saturating_add(u64::from(nanos / 1_000_000));
    Timestamp(millis).to_iso().into()
}

impl<'a> Limits<'a> {
    pub(super) fn new(values: &'a Cell<usize>) -> Self {
        Self { values, depth: 0 }
    }

    /// Returns the limits for the children of an array or object.
    pub(super) fn nested(self) -> Self {
        Self {
            depth: self.depth + 1,
            ..self
        }
    }

    /// Counts a value, unless it has children. Returns `false` past a limit.
    pub(super) fn count(self, value: &Json) -> bool {
        let has_children = value.as_array().is_some_and(|it| !it.is_empty())
            || value.as_object().is_some_and(|it| !it.is_empty());
        self.values
            .update(|count| count + usize::from(!has_children));
        self.has_room()
    }

    pub(super) fn has_room(self) -> bool {
        if self.depth > MAX_DEPTH {
            self.values.set(MAX_VALUES + 1);
        }
        self.values.get() <= MAX_VALUES
    }
}

impl<'de> Deserialize<'de> for Root {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let values = Cell::new(0);
        match Limits::new(&values).deserialize(deserializer) {
            Err(_) if values.get() > MAX_VALUES => Ok(Self(None)),
            result => result.map(|tree| Self(Some(tree))),
        }
    }
}

impl<'de> DeserializeSeed<'de> for Limits<'_> {
    type Value = Json;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Json, D::Error> {
        if self.has_room() {
            // Unwrapping and wrapping the value again takes as long as decoding it.
            let result = deserializer.deserialize_any(self);
            if result.as_ref().map_or(true, |value| self.count(value)) {
                return result;
            }
        }
        Err(de::Error::custom("too many values"))
    }
}

macro_rules! scalars {
    ($($method:ident($($value:ident: $type:ty)?) => $json:expr;)*) => {
        $(fn $method<E: de::Error>(self $(, $value: $type)?) -> Result<Json, E> {
            Ok(Json::from($json))
        })*
    };
}

impl<'de> Visitor<'de> for Limits<'_> {
    type Value = Json;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    scalars! {
        visit_unit() => ();
        visit_none() => ();
        visit_bool(value: bool) => value;
        visit_i64(value: i64) => value;
        visit_u64(value: u64) => value;
        visit_i128(value: i128) => value as f64;
        visit_u128(value: u128) => value as f64;
        visit_f32(value: f32) => from_f32(value);
        visit_str(value: &str) => value;
        visit_bytes(value: &[u8]) => STANDARD.encode(value);
    }

    /// The CBOR decoder widens all floats. One of 32 bits keeps any decimal number of six digits, so that is restored.
    fn visit_f64<E: de::Error>(self, value: f64) -> Result<Json, E> {
        let narrow = value as f32;
        if f64::from(narrow) == value
            && (value * 64.0).fract() != 0.0
            && let Ok(short) = format!("{value:.5e}").parse::<f64>()
            && short as f32 == narrow
        {
            return Ok(short.into());
        }
        Ok(value.into())
    }

    fn visit_seq<A: de::SeqAccess<'de>>(self, mut items: A) -> Result<Json, A::Error> {
        std::iter::from_fn(|| items.next_element_seed(self.nested()).transpose()).collect()
    }

    fn visit_map<A: de::MapAccess<'de>>(self, mut entries: A) -> Result<Json, A::Error> {
        let mut members = Map::new();
        while let Some(key) = entries.next_key_seed(self.nested())? {
            let key = match key {
                Json::String(text) => text,
                Json::Array(_) | Json::Object(_) => {
                    return Err(de::Error::custom("a key is an array or a map"));
                }
                other => other.to_string(),
            };
            // A key is not a value.
            self.values.update(|count| count - 1);
            members.insert(key, entries.next_value_seed(self.nested())?);
        }
        Ok(members.into())
    }

    /// Reads an extension of MessagePack.
    fn visit_newtype_struct<D: Deserializer<'de>>(self, deserializer: D) -> Result<Json, D::Error> {
        let parts = deserializer.deserialize_any(self)?;
        self.values.update(|count| count - 2);
        let data = parts[1]
            .as_str()
            .and_then(|text| STANDARD.decode(text).ok());
        let number = |bytes: &[u8]| {
            bytes
                .iter()
                .fold(0, |sum, byte| sum << 8 | u64::from(*byte))
        };
        let (seconds, nanos) = match data.filter(|_| parts[0] == TIMESTAMP) {
            Some(data) if data.len() == 12 => (number(&data[4..]), number(&data[..4])),
            Some(data) if data.len() <= 8 => (number(&data) & ((1 << 34) - 1), number(&data) >> 34),
            _ => return Ok(parts[1].clone()),
        };
        Ok(from_unix_time(seconds.cast_signed(), nanos as u32))
    }

    /// Reads a tag of CBOR.
    fn visit_enum<A: de::EnumAccess<'de>>(self, tagged: A) -> Result<Json, A::Error> {
        tagged
            .variant::<IgnoredAny>()?
            .1
            .tuple_variant(2, Tagged(self))
    }
}

impl<'de> Visitor<'de> for Tagged<'_> {
    type Value = Json;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a tag and its value")
    }

    fn visit_seq<A: de::SeqAccess<'de>>(self, mut parts: A) -> Result<Json, A::Error> {
        let tag = parts.next_element::<u64>()?;
        let before = self.0.values.get();
        let value = parts.next_element_seed(self.0)?.unwrap_or_default();
        let value = match (tag, value.as_array().map(Vec::as_slice)) {
            (Some(DECIMAL_FRACTION), Some([exponent, mantissa])) => {
                format!("{mantissa}e{exponent}")
                    .parse::<f64>()
                    .map_or(Json::Null, Json::from)
            }
            _ => value,
        };
        // The caller counts a single value again.
        if !value.is_array() && !value.is_object() {
            self.0.values.set(before);
        }
        Ok(value)
    }
}
