//! Versioned bincode encoding: `[version][bincode, standard configuration]`.
//!
//! A version identifies one layout of one type, pinned by golden tests. All encoding goes through this module so that
//! bincode can be replaced. An existing layout gets new fields through an [`Extension`].

mod extension;
mod transient;

use bincode::de::read::Reader;
use bincode::de::{Decoder as _, DecoderImpl};
use bincode::error::DecodeError;
use thiserror::Error;

pub use extension::Extension;
pub(crate) use transient::Transient;

/// The memory that decoding may reserve for a short input, in bytes. A longer input may reserve more in proportion to
/// its length, so whatever was encoded can be decoded, and a corrupt length still cannot exhaust the memory.
pub const DECODE_LIMIT: usize = 16 * 1024 * 1024;
/// Extra memory allowed per input byte. A `u128` below 251 is encoded in one byte.
const MEMORY_PER_BYTE: usize = 16;
/// The limit passed to bincode, which must be a compile-time constant. Each call lowers the effective limit by first
/// marking the excess as already read.
const BINCODE_LIMIT: usize = usize::MAX / 2;

/// Why bytes can't be decoded.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum CodecError {
    #[error("no bytes to decode")]
    Empty,
    #[error("encoding version {found} is unsupported; the newest supported version is {newest}")]
    UnknownVersion { found: u8, newest: u8 },
    #[error("malformed encoding: {0}")]
    Malformed(String),
    #[error("{0} bytes follow the encoded value")]
    TrailingBytes(usize),
}

/// Encodes a value, prefixed with its layout version (1 to 255).
///
/// # Panics
///
/// If the type's `Encode` can fail. Derived implementations for numbers, strings and collections cannot.
pub fn encode<T: bincode::Encode>(version: u8, value: &T) -> Vec<u8> {
    encode_with_capacity(version, value, 1)
}

/// Like [`encode`], for a long value whose size in bytes is roughly known.
pub fn encode_with_capacity<T: bincode::Encode>(
    version: u8,
    value: &T,
    capacity: usize,
) -> Vec<u8> {
    let mut out = Vec::with_capacity(capacity);
    out.push(version);
    bincode::encode_into_std_write(value, &mut out, bincode::config::standard())
        .expect("derived encoders into memory do not fail");
    out
}

/// The layout version of the input, which decoders receive as their context.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version(pub u8);

/// Returns the layout version of encoded bytes.
pub fn version(bytes: &[u8]) -> Option<u8> {
    bytes.first().copied()
}

/// Decodes a value and returns it with its layout version.
///
/// Fails on a version of 0 or above `newest`, on lengths that the input cannot hold (see
/// [`DECODE_LIMIT`]), and on bytes left over.
pub fn decode<T: bincode::Decode<()>>(newest: u8, bytes: &[u8]) -> Result<(u8, T), CodecError> {
    decode_with(newest, bytes, |_| ())
}

/// Like [`decode`], but passes the [`Version`] as context to nested decoders whose layout depends on it.
pub fn decode_versioned<T: bincode::Decode<Version>>(
    newest: u8,
    bytes: &[u8],
) -> Result<T, CodecError> {
    decode_with(newest, bytes, Version).map(|(_, value)| value)
}

/// Decodes the first fields of a value, and returns them with the remaining bytes. Returns `None` where [`decode`] fails.
pub fn decode_prefix<T: bincode::Decode<()>>(newest: u8, bytes: &[u8]) -> Option<(T, &[u8])> {
    let (found, payload) = bytes.split_first()?;
    if !(1..=newest).contains(found) {
        return None;
    }
    let config = bincode::config::standard().with_limit::<DECODE_LIMIT>();
    let (fields, length) = bincode::decode_from_slice(payload, config).ok()?;
    Some((fields, payload.get(length..)?))
}

fn decode_with<Context, T: bincode::Decode<Context>>(
    newest: u8,
    bytes: &[u8],
    context: impl FnOnce(u8) -> Context,
) -> Result<(u8, T), CodecError> {
    let (&found, payload) = bytes.split_first().ok_or(CodecError::Empty)?;
    if found == 0 || found > newest {
        return Err(CodecError::UnknownVersion { found, newest });
    }
    let config = bincode::config::standard().with_limit::<BINCODE_LIMIT>();
    let mut input = Input(payload);
    let mut decoder = DecoderImpl::new(&mut input, config, context(found));
    let allowed = DECODE_LIMIT.saturating_add(payload.len().saturating_mul(MEMORY_PER_BYTE));
    let value = decoder
        .claim_bytes_read(BINCODE_LIMIT.saturating_sub(allowed))
        .and_then(|()| T::decode(&mut decoder))
        .map_err(|error| CodecError::Malformed(error.to_string()))?;
    match input.0.len() {
        0 => Ok((found, value)),
        trailing => Err(CodecError::TrailingBytes(trailing)),
    }
}

/// The remaining input. bincode's own slice reader does not expose its remaining length.
struct Input<'a>(&'a [u8]);

impl Reader for Input<'_> {
    #[inline]
    fn read(&mut self, bytes: &mut [u8]) -> Result<(), DecodeError> {
        let Some((head, rest)) = self.0.split_at_checked(bytes.len()) else {
            let additional = bytes.len() - self.0.len();
            return Err(DecodeError::UnexpectedEnd { additional });
        };
        bytes.copy_from_slice(head);
        self.0 = rest;
        Ok(())
    }

    #[inline]
    fn peek_read(&mut self, count: usize) -> Option<&[u8]> {
        self.0.get(..count)
    }

    #[inline]
    fn consume(&mut self, count: usize) {
        self.0 = self.0.get(count..).unwrap_or_default();
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    type Sample = (u64, String, Vec<Option<u16>>);

    #[test]
    fn the_version_is_the_first_byte() {
        assert_eq!(encode(3, &7u8), [3, 7]);
        assert_eq!(version(&[3, 7]), Some(3));
        assert_eq!(decode::<u8>(3, &[3, 7]), Ok((3, 7)));
        assert_eq!(decode::<u8>(9, &[3, 7]), Ok((3, 7)));
    }

    /// A type that gained a second field in version 2.
    #[derive(Debug, PartialEq)]
    struct Extended(u8, u8);

    impl bincode::Decode<Version> for Extended {
        fn decode<D: bincode::de::Decoder<Context = Version>>(
            decoder: &mut D,
        ) -> Result<Self, bincode::error::DecodeError> {
            let first = bincode::Decode::decode(decoder)?;
            match *decoder.context() {
                Version(1) => Ok(Self(first, 0)),
                _ => Ok(Self(first, bincode::Decode::decode(decoder)?)),
            }
        }
    }

    #[test]
    fn a_decoder_receives_the_version() {
        let decode = |bytes| decode_versioned::<Option<Extended>>(2, bytes);
        assert_eq!(decode(&[1, 1, 7]), Ok(Some(Extended(7, 0))));
        assert_eq!(decode(&[2, 1, 7, 8]), Ok(Some(Extended(7, 8))));
        assert!(decode(&[1, 1, 7, 8]).is_err());
        assert!(decode(&[3, 1, 7, 8]).is_err());
    }

    #[test]
    fn unknown_versions_are_refused() {
        let unknown = |found, newest| Err(CodecError::UnknownVersion { found, newest });
        assert_eq!(decode::<u8>(2, &[3, 7]), unknown(3, 2));
        assert_eq!(decode::<u8>(2, &[0, 7]), unknown(0, 2));
        assert_eq!(decode::<u8>(2, &[]), Err(CodecError::Empty));
    }

    #[test]
    fn trailing_bytes_are_an_error() {
        assert_eq!(
            decode::<u8>(1, &[1, 7, 0]),
            Err(CodecError::TrailingBytes(1))
        );
        assert!(matches!(
            decode::<u8>(1, &[1]),
            Err(CodecError::Malformed(_))
        ));
    }

    #[test]
    fn an_oversized_length_is_refused_before_allocating() {
        let mut bytes = encode(1, &(2 * DECODE_LIMIT as u64));
        let expected = CodecError::Malformed("LimitExceeded".to_owned());
        assert_eq!(decode::<Vec<u8>>(1, &bytes), Err(expected));
        bytes = encode(1, &u64::MAX);
        assert!(matches!(
            decode::<String>(1, &bytes),
            Err(CodecError::Malformed(_))
        ));
    }

    #[test]
    fn values_above_the_decode_limit_round_trip() {
        let text = vec![0u8; 2 * DECODE_LIMIT];
        assert!(decode::<Vec<u8>>(1, &encode(1, &text)) == Ok((1, text)));
        // One byte each in the encoding, sixteen in memory.
        let numbers = vec![1u128; DECODE_LIMIT / 16 + 1];
        assert!(decode::<Vec<u128>>(1, &encode(1, &numbers)) == Ok((1, numbers)));
    }

    proptest! {
        #[test]
        fn values_round_trip(value: Sample) {
            prop_assert_eq!(decode::<Sample>(1, &encode(1, &value)), Ok((1, value)));
        }

        #[test]
        fn arbitrary_bytes_never_panic(bytes: Vec<u8>) {
            let _ = decode::<Sample>(u8::MAX, &bytes);
        }
    }
}
