//! Encoding and decoding of primitive field types.

use bytes::{BufMut, Bytes, BytesMut};

use super::code;
use super::decode::Decode;
use super::encode::{self, Encode};
use super::error::DecodeError;
use super::reader::Reader;

impl Encode for bool {
    fn encode(&self, out: &mut BytesMut) {
        out.put_u8(if *self { code::TRUE } else { code::FALSE });
    }
}

impl Decode for bool {
    fn decode(reader: &mut Reader<'_>) -> Result<bool, DecodeError> {
        match reader.byte()? {
            code::TRUE => Ok(true),
            code::FALSE => Ok(false),
            code::BOOLEAN => match reader.byte()? {
                0 => Ok(false),
                1 => Ok(true),
                _ => Err(DecodeError::InvalidValue("boolean")),
            },
            found => Err(DecodeError::WrongType {
                expected: "boolean",
                found,
            }),
        }
    }
}

/// Decodes an unsigned integer of any width, because clients do not always use the field's declared type.
fn unsigned(reader: &mut Reader<'_>, expected: &'static str) -> Result<u64, DecodeError> {
    Ok(match reader.byte()? {
        code::UINT_0 | code::ULONG_0 => 0,
        code::UBYTE | code::SMALL_UINT | code::SMALL_ULONG => u64::from(reader.byte()?),
        code::USHORT => u64::from(u16::from_be_bytes(reader.take()?)),
        code::UINT => u64::from(u32::from_be_bytes(reader.take()?)),
        code::ULONG => u64::from_be_bytes(reader.take()?),
        found => return Err(DecodeError::WrongType { expected, found }),
    })
}

macro_rules! unsigned {
    ($($type:ty, $name:literal, |$value:ident, $out:ident| $write:expr;)*) => {$(
        impl Encode for $type {
            fn encode(&self, $out: &mut BytesMut) {
                let $value = *self;
                $write;
            }
        }

        impl Decode for $type {
            fn decode(reader: &mut Reader<'_>) -> Result<$type, DecodeError> {
                <$type>::try_from(unsigned(reader, $name)?)
                    .map_err(|_| DecodeError::InvalidValue($name))
            }
        }
    )*};
}

unsigned! {
    u8, "ubyte", |value, out| out.put_slice(&[code::UBYTE, value]);
    u16, "ushort", |value, out| {
        out.put_u8(code::USHORT);
        out.put_u16(value);
    };
    u32, "uint", |value, out| match u8::try_from(value) {
        Ok(0) => out.put_u8(code::UINT_0),
        Ok(small) => out.put_slice(&[code::SMALL_UINT, small]),
        Err(_) => {
            out.put_u8(code::UINT);
            out.put_u32(value);
        }
    };
    u64, "ulong", |value, out| match u8::try_from(value) {
        Ok(0) => out.put_u8(code::ULONG_0),
        Ok(small) => out.put_slice(&[code::SMALL_ULONG, small]),
        Err(_) => {
            out.put_u8(code::ULONG);
            out.put_u64(value);
        }
    };
}

/// Milliseconds since 1970 [1.6.17].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Timestamp(pub i64);

impl Encode for Timestamp {
    fn encode(&self, out: &mut BytesMut) {
        out.put_u8(code::TIMESTAMP);
        out.put_i64(self.0);
    }
}

impl Decode for Timestamp {
    fn decode(reader: &mut Reader<'_>) -> Result<Timestamp, DecodeError> {
        match reader.byte()? {
            code::TIMESTAMP => Ok(Timestamp(i64::from_be_bytes(reader.take()?))),
            found => Err(DecodeError::WrongType {
                expected: "timestamp",
                found,
            }),
        }
    }
}

impl Encode for str {
    fn encode(&self, out: &mut BytesMut) {
        encode::variable(out, code::STRING_8, self.as_bytes());
    }
}

impl Encode for String {
    fn encode(&self, out: &mut BytesMut) {
        self.as_str().encode(out);
    }
}

/// Also accepts symbols, which some clients send in place of strings.
impl Decode for String {
    fn decode(reader: &mut Reader<'_>) -> Result<String, DecodeError> {
        text(reader, "string")
    }
}

/// Decodes a string or symbol. It is copied, because a slice would keep the whole frame allocated.
pub(super) fn text(reader: &mut Reader<'_>, expected: &'static str) -> Result<String, DecodeError> {
    let code = reader.byte()?;
    match code {
        code::STRING_8 | code::SYMBOL_8 | code::STRING_32 | code::SYMBOL_32 => {}
        found => return Err(DecodeError::WrongType { expected, found }),
    }
    let wide = matches!(code, code::STRING_32 | code::SYMBOL_32);
    let symbol = matches!(code, code::SYMBOL_8 | code::SYMBOL_32);
    let length = reader.length(wide)?;
    utf8(reader.slice(length)?, symbol)
}

/// Converts `bytes` to a string. They must be ASCII if `symbol` is set, and UTF-8 otherwise.
pub(super) fn utf8(bytes: &[u8], symbol: bool) -> Result<String, DecodeError> {
    if symbol && !bytes.is_ascii() {
        return Err(DecodeError::InvalidValue("symbol in ASCII"));
    }
    std::str::from_utf8(bytes)
        .map(str::to_owned)
        .map_err(|_| DecodeError::InvalidValue("string in UTF-8"))
}

impl Encode for Bytes {
    fn encode(&self, out: &mut BytesMut) {
        encode::variable(out, code::BINARY_8, self);
    }
}

/// Returns a slice of the input, without copying.
impl Decode for Bytes {
    fn decode(reader: &mut Reader<'_>) -> Result<Bytes, DecodeError> {
        let code = reader.byte()?;
        match code {
            code::BINARY_8 | code::BINARY_32 => {
                let length = reader.length(code == code::BINARY_32)?;
                reader.share(length)
            }
            found => Err(DecodeError::WrongType {
                expected: "binary",
                found,
            }),
        }
    }
}
