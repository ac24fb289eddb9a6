//! Validation of values that are forwarded without being decoded, such as message bodies.

use super::code::{self, Layout};
use super::error::DecodeError;
use super::reader::Reader;

/// Validates the structure of one value recursively. A value that passes is safe to decode later, even for a client
/// without a depth limit.
pub(crate) fn walk(reader: &mut Reader<'_>) -> Result<(), DecodeError> {
    let code = reader.byte()?;
    if code == code::DESCRIBED {
        return reader.read_nested(|reader| {
            walk(reader)?;
            walk(reader)
        });
    }
    walk_value(code, reader)
}

fn walk_value(code: u8, reader: &mut Reader<'_>) -> Result<(), DecodeError> {
    match Layout::of(code).ok_or(DecodeError::UnknownConstructor(code))? {
        Layout::Fixed(_) if code == code::LIST_0 => reader.read_nested(|_| Ok(())),
        Layout::Fixed(width) => reader.slice(width).map(drop),
        Layout::Variable { wide } => {
            let length = reader.length(wide)?;
            reader.slice(length).map(drop)
        }
        Layout::Compound { wide } => {
            let extent = reader.extent(wide)?;
            reader.within(extent.size, |reader| {
                (0..extent.count).try_for_each(|_| walk(reader))
            })
        }
        Layout::Array { wide } => {
            let extent = reader.extent(wide)?;
            reader.within(extent.size, |reader| {
                let element = reader.byte()?;
                if extent.count == 0 {
                    return Ok(());
                }
                if element == code::DESCRIBED || Layout::of(element) == Some(Layout::Fixed(0)) {
                    return Err(DecodeError::UnsupportedArray);
                }
                (0..extent.count).try_for_each(|_| walk_value(element, reader))
            })
        }
    }
}
