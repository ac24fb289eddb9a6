//! The encoded record of one event.
//!
//! ```text
//! offset  0  u32 LE  length of all that follows
//!         4  u8      record version, 1
//!         5  u8      message source; bit 7 flags a notice, only in the log
//!         6  u8      authentication scope
//!         7  u8      authentication kind
//!         8  u64 LE  connection epoch
//!        16  u64 LE  sequence in the session
//!        24  u64 LE  generation of the identity
//!        32  u16 LE  length of the identity key
//!        34  …       identity key: device id, or device id, 0, module id
//!            varint  number of system properties
//!                    each: u8 code, varint length, text
//!            varint  number of application properties
//!                    each: varint length, name, varint length of the value + 1 (0: no value), value
//!            …       body, to the end
//! ```

mod encode;
pub(crate) mod raw;

use bincode::de::Decoder;
use bincode::enc::Encoder;
use bincode::error::{DecodeError, EncodeError};
use bytes::{Buf as _, Bytes};
use thiserror::Error;

pub use encode::{Origin, encode_record, encode_record_as};

use super::{AuthMethod, Event, EventKind, MessageSource, SystemProperty, varint};
use crate::id::{ConnectionEpoch, DeviceId, Generation, Identity, ModuleId};
use crate::limits::MAX_ID_CHARS;

/// The layout described above.
const VERSION: u8 = 1;
/// The size of the length field in front of a record.
const PREFIX_LEN: usize = 4;
/// The combined size of the length field and the fixed header.
const HEADER_LEN: usize = 34;
/// The offset of the message source.
const SOURCE_OFFSET: usize = 5;
/// The bit of the source's byte that [`Record::flag_as_notice`] sets.
const NOTICE_FLAG: u8 = 0x80;
/// The maximum size of an identity key: two ids and a separator.
const MAX_KEY_LEN: usize = 2 * MAX_ID_CHARS + 1;
/// Separates the device and module ids in an identity key. No id contains it.
const KEY_SEPARATOR: u8 = 0;

/// The error returned when bytes are not a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum RecordError {
    #[error("record is truncated")]
    Truncated,
    #[error("record version {0} is unsupported")]
    UnknownVersion(u8),
    #[error("record header holds an unknown code")]
    UnknownCode,
    #[error("record holds an invalid identity")]
    InvalidIdentity,
    #[error("record holds an unknown system property {0}")]
    UnknownProperty(u8),
    #[error("record holds text that is not utf-8")]
    InvalidText,
    #[error("record holds an invalid length")]
    InvalidLength,
    #[error("record has trailing bytes")]
    TrailingBytes,
}

/// Encodes an identity for keys and records: the device id, followed for a module by a zero byte and the module id.
/// Modules therefore sort directly after their device.
pub fn identity_key(identity: &Identity) -> Vec<u8> {
    let mut key = Vec::with_capacity(key_len(identity));
    key.extend_from_slice(identity.device.as_str().as_bytes());
    if let Some(module) = &identity.module {
        key.push(KEY_SEPARATOR);
        key.extend_from_slice(module.as_str().as_bytes());
    }
    key
}

fn key_len(identity: &Identity) -> usize {
    let module = identity
        .module
        .as_ref()
        .map_or(0, |module| 1 + module.as_str().len());
    identity.device.as_str().len() + module
}

/// One encoded event. [`Record::split`] decodes the header; the content is decoded on demand.
///
/// Cloning is cheap; a record keeps the buffer alive that it was split from.
#[derive(Clone, PartialEq, Eq)]
pub struct Record {
    raw: Bytes,
    epoch: ConnectionEpoch,
    sequence: u64,
    generation: Generation,
    auth: AuthMethod,
    source: EventKind,
    /// Where the identity key ends and the properties begin; never past the end of `raw`.
    key_end: usize,
}

impl Record {
    /// Splits the first record off `bytes`. Returns `None` if `bytes` is empty.
    ///
    /// Validates only the header; [`Self::event`] validates the content. On error, `bytes` is unchanged.
    pub fn split(bytes: &mut Bytes) -> Result<Option<Self>, RecordError> {
        if bytes.is_empty() {
            return Ok(None);
        }
        let end = frame_len(bytes)?;
        let record = Self::read_header(bytes.slice(..end))?;
        // The header was valid, so the slice's end is within `bytes`.
        bytes.advance(end);
        Ok(Some(record))
    }

    /// Iterates over concatenated records without decoding them, and yields the [`identity_key`] and the bytes of each.
    /// Ends early at a truncated record.
    pub fn frames(mut records: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
        std::iter::from_fn(move || {
            let (raw, rest) = records.split_at(frame_len(records).ok()?);
            let (header, content) = raw.split_at_checked(HEADER_LEN)?;
            let key_len = u16::from_le_bytes(*header.last_chunk::<2>()?);
            records = rest;
            Some((content.get(..usize::from(key_len))?, raw))
        })
    }

    fn read_header(raw: Bytes) -> Result<Self, RecordError> {
        let mut rest = raw.get(PREFIX_LEN..).ok_or(RecordError::Truncated)?;
        let [version] = read_array(&mut rest)?;
        if version != VERSION {
            return Err(RecordError::UnknownVersion(version));
        }
        let [source, scope, kind] = read_array(&mut rest)?;
        let source = EventKind::from_code(source & !NOTICE_FLAG).ok_or(RecordError::UnknownCode)?;
        let auth = AuthMethod::from_codes(scope, kind).ok_or(RecordError::UnknownCode)?;
        let epoch = ConnectionEpoch(u64::from_le_bytes(read_array(&mut rest)?));
        let sequence = u64::from_le_bytes(read_array(&mut rest)?);
        let generation = Generation(u64::from_le_bytes(read_array(&mut rest)?));
        let key_len = usize::from(u16::from_le_bytes(read_array(&mut rest)?));
        if key_len == 0 || key_len > MAX_KEY_LEN {
            return Err(RecordError::InvalidIdentity);
        }
        if rest.len() < key_len {
            return Err(RecordError::Truncated);
        }
        Ok(Self {
            epoch,
            sequence,
            generation,
            auth,
            source,
            key_end: HEADER_LEN + key_len,
            raw,
        })
    }

    /// Returns the record's bytes, including the length prefix, as [`encode_record`] wrote them.
    pub fn raw(&self) -> &Bytes {
        &self.raw
    }

    /// Returns the sender's [`identity_key`], unvalidated.
    pub fn identity_key(&self) -> &[u8] {
        self.raw.get(HEADER_LEN..self.key_end).unwrap_or_default()
    }

    /// Returns the sender's device id and module id, validated only as UTF-8.
    pub(crate) fn sender_ids(&self) -> Result<(&str, Option<&str>), RecordError> {
        let key =
            std::str::from_utf8(self.identity_key()).map_err(|_| RecordError::InvalidIdentity)?;
        Ok(match key.split_once(char::from(KEY_SEPARATOR)) {
            None => (key, None),
            Some((device, module)) => (device, Some(module)),
        })
    }

    /// Returns the sender. Fails with [`RecordError::InvalidIdentity`].
    pub fn identity(&self) -> Result<Identity, RecordError> {
        let invalid = RecordError::InvalidIdentity;
        let (device, module) = self.sender_ids()?;
        let device = DeviceId::parse(device).map_err(|_| invalid)?;
        let module = module
            .map(ModuleId::parse)
            .transpose()
            .map_err(|_| invalid)?;
        Ok(Identity { device, module })
    }

    /// Returns the epoch of the sender's session, or 0 if it had no session.
    pub fn epoch(&self) -> ConnectionEpoch {
        self.epoch
    }

    /// Returns the number of the event in the sender's session.
    pub fn sequence(&self) -> u64 {
        self.sequence
    }

    pub fn generation(&self) -> Generation {
        self.generation
    }

    pub fn auth(&self) -> AuthMethod {
        self.auth
    }

    /// Returns [`Record::kind`] converted to the closest [`MessageSource`].
    pub fn source(&self) -> MessageSource {
        self.source.source()
    }

    pub fn kind(&self) -> EventKind {
        self.source
    }

    /// Flags an encoded record as a gateway's notice about the sender, which is stored like a message of the sender but is
    /// no sign of its life.
    pub fn flag_as_notice(encoded: &mut [u8]) {
        if let Some(source) = encoded.get_mut(SOURCE_OFFSET) {
            *source |= NOTICE_FLAG;
        }
    }

    /// Clears the flag of a notice, which leaves the record as it is stored. Returns whether it was set.
    pub fn take_notice_flag(&mut self) -> bool {
        // `read_header` has checked the length.
        let is_notice = self.raw[SOURCE_OFFSET] & NOTICE_FLAG != 0;
        if is_notice {
            let mut raw = self.raw.to_vec();
            raw[SOURCE_OFFSET] &= !NOTICE_FLAG;
            self.raw = raw.into();
        }
        is_notice
    }

    /// Returns the value of the event's first system property, if that is `property`. Allocates nothing.
    pub(crate) fn first_system_property(&self, property: SystemProperty) -> Option<&[u8]> {
        let mut rest = self.raw.get(self.key_end..)?;
        if take_varint(&mut rest).ok()? == 0 || read_array(&mut rest).ok()? != [property.code()] {
            return None;
        }
        let length = take_varint(&mut rest).ok()?;
        rest.get(..usize::try_from(length).ok()?)
    }

    /// Returns a copy without the first system property, or `None` if there is none.
    pub(crate) fn without_first_system_property(&self) -> Option<Self> {
        let (header, mut rest) = self.raw.split_at_checked(self.key_end)?;
        let count = take_varint(&mut rest).ok()?.checked_sub(1)?;
        let [_code] = read_array(&mut rest).ok()?;
        let length = usize::try_from(take_varint(&mut rest).ok()?).ok()?;
        let mut raw = header.to_vec();
        varint::put(&mut raw, count);
        raw.extend_from_slice(rest.get(length..)?);
        Self::of_edited(raw)
    }

    /// Corrects the length at the start of a record's bytes.
    fn of_edited(mut raw: Vec<u8>) -> Option<Self> {
        let length = u32::try_from(raw.len() - PREFIX_LEN).ok()?;
        raw[..PREFIX_LEN].copy_from_slice(&length.to_le_bytes());
        Self::read_header(raw.into()).ok()
    }

    /// Returns the event's content. The body shares the record's buffer.
    pub fn event(&self) -> Result<Event, RecordError> {
        let mut event = Event::default();
        let body = self.visit_properties(|property| match property {
            raw::Property::System(name, value) => event.system.push((name, value.to_owned())),
            raw::Property::Application(name, value) => {
                let value = value.map(str::to_owned);
                event.properties.push((name.to_owned(), value));
            }
        })?;
        event.body = self.raw.slice(self.raw.len() - body.len()..);
        Ok(event)
    }

    /// Passes the system properties and then the application properties to `visit`, and returns the body.
    pub(crate) fn visit_properties<'a>(
        &'a self,
        mut visit: impl FnMut(raw::Property<'a>),
    ) -> Result<&'a [u8], RecordError> {
        let mut rest = self.raw.get(self.key_end..).ok_or(RecordError::Truncated)?;
        for _ in 0..take_count(&mut rest)? {
            let [code] = read_array(&mut rest)?;
            let name = SystemProperty::from_code(code).ok_or(RecordError::UnknownProperty(code))?;
            let length = take_varint(&mut rest)?;
            visit(raw::Property::System(name, take_text(&mut rest, length)?));
        }
        for _ in 0..take_count(&mut rest)? {
            let length = take_varint(&mut rest)?;
            let name = take_text(&mut rest, length)?;
            let value = match take_varint(&mut rest)? {
                0 => None,
                length_plus_one => Some(take_text(&mut rest, length_plus_one - 1)?),
            };
            visit(raw::Property::Application(name, value));
        }
        Ok(rest)
    }
}

/// Returns the length of the first record of `bytes`, its length field included, if the record is complete.
fn frame_len(bytes: &[u8]) -> Result<usize, RecordError> {
    let mut rest = bytes;
    let length = u32::from_le_bytes(read_array(&mut rest)?) as usize;
    if rest.len() < length {
        Err(RecordError::Truncated)
    } else {
        Ok(PREFIX_LEN + length)
    }
}

fn read_array<const N: usize>(rest: &mut &[u8]) -> Result<[u8; N], RecordError> {
    let (head, tail) = rest.split_first_chunk().ok_or(RecordError::Truncated)?;
    *rest = tail;
    Ok(*head)
}

fn take_varint(rest: &mut &[u8]) -> Result<u64, RecordError> {
    let (value, used) = varint::get(rest).ok_or(RecordError::InvalidLength)?;
    *rest = rest.get(used..).ok_or(RecordError::Truncated)?;
    Ok(value)
}

/// Reads a property count. Each property takes at least two bytes, so impossible counts fail before allocating.
fn take_count(rest: &mut &[u8]) -> Result<usize, RecordError> {
    let count = usize::try_from(take_varint(rest)?).map_err(|_| RecordError::InvalidLength)?;
    if count > rest.len() / 2 {
        Err(RecordError::InvalidLength)
    } else {
        Ok(count)
    }
}

fn take_text<'a>(rest: &mut &'a [u8], length: u64) -> Result<&'a str, RecordError> {
    let length = usize::try_from(length).map_err(|_| RecordError::InvalidLength)?;
    let (head, tail) = rest
        .split_at_checked(length)
        .ok_or(RecordError::Truncated)?;
    *rest = tail;
    std::str::from_utf8(head).map_err(|_| RecordError::InvalidText)
}

impl std::fmt::Debug for Record {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Record")
            .field("identity", &self.identity_key().escape_ascii().to_string())
            .field("epoch", &self.epoch)
            .field("sequence", &self.sequence)
            .field("generation", &self.generation)
            .field("source", &self.source)
            .field("bytes", &self.raw.len())
            .finish()
    }
}

impl TryFrom<Bytes> for Record {
    type Error = RecordError;

    /// Decodes exactly one record.
    fn try_from(mut bytes: Bytes) -> Result<Self, Self::Error> {
        let record = Self::split(&mut bytes)?.ok_or(RecordError::Truncated)?;
        if bytes.is_empty() {
            Ok(record)
        } else {
            Err(RecordError::TrailingBytes)
        }
    }
}

impl bincode::Encode for Record {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        self.raw[..].encode(encoder)
    }
}

impl<Context> bincode::Decode<Context> for Record {
    fn decode<D: Decoder<Context = Context>>(decoder: &mut D) -> Result<Self, DecodeError> {
        let raw = <Vec<u8> as bincode::Decode<Context>>::decode(decoder)?;
        Self::try_from(Bytes::from(raw))
            .map_err(|error| DecodeError::OtherString(error.to_string()))
    }
}

bincode::impl_borrow_decode!(Record);

#[cfg(test)]
mod tests;
