//! Reads single fields from the bytes of a record, without decoding or allocating.

use super::{HEADER_LEN, PREFIX_LEN, read_array, take_varint};
use crate::event::{EventKind, SystemProperty};

/// A property's name and value, borrowed from a record.
pub(crate) enum Property<'a> {
    System(SystemProperty, &'a str),
    Application(&'a str, Option<&'a str>),
}

/// Returns the kind of a record.
pub(crate) fn kind(record: &[u8]) -> Option<EventKind> {
    EventKind::from_code(*record.get(PREFIX_LEN + 1)?)
}

/// Returns the names and values of a record's application properties, if its first system property is `first`. A missing
/// value is empty.
pub(crate) fn properties_if(
    record: &[u8],
    first: SystemProperty,
) -> Option<impl Iterator<Item = (&[u8], &[u8])>> {
    let (header, content) = record.split_at_checked(HEADER_LEN)?;
    let key_len = u16::from_le_bytes(*header.last_chunk::<2>()?);
    let mut rest = content.get(usize::from(key_len)..)?;
    let system_count = take_varint(&mut rest).ok()?;
    if system_count == 0 || *rest.first()? != first.code() {
        return None;
    }
    for _ in 0..system_count {
        read_array::<1>(&mut rest).ok()?;
        let length = take_varint(&mut rest).ok()?;
        take_bytes(&mut rest, length)?;
    }
    let count = take_varint(&mut rest).ok()?;
    Some((0..count).map_while(move |_| {
        let length = take_varint(&mut rest).ok()?;
        let name = take_bytes(&mut rest, length)?;
        let length = take_varint(&mut rest).ok()?.saturating_sub(1);
        Some((name, take_bytes(&mut rest, length)?))
    }))
}

/// Returns the body of a record.
pub(crate) fn body(record: &[u8]) -> Option<&[u8]> {
    let (header, content) = record.split_at_checked(HEADER_LEN)?;
    let key_len = u16::from_le_bytes(*header.last_chunk::<2>()?);
    let mut rest = content.get(usize::from(key_len)..)?;
    for _ in 0..take_varint(&mut rest).ok()? {
        read_array::<1>(&mut rest).ok()?;
        let length = take_varint(&mut rest).ok()?;
        take_bytes(&mut rest, length)?;
    }
    for _ in 0..take_varint(&mut rest).ok()? {
        let length = take_varint(&mut rest).ok()?;
        take_bytes(&mut rest, length)?;
        let length = take_varint(&mut rest).ok()?.saturating_sub(1);
        take_bytes(&mut rest, length)?;
    }
    Some(rest)
}

fn take_bytes<'a>(rest: &mut &'a [u8], length: u64) -> Option<&'a [u8]> {
    rest.split_off(..usize::try_from(length).ok()?)
}
