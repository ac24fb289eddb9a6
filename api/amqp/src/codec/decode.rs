//! The [`Decode`] trait.

use super::error::DecodeError;
use super::reader::Reader;

/// A type that can be decoded from AMQP bytes, starting at its constructor (the format code).
pub trait Decode: Sized {
    /// Decodes one value and advances the reader past it.
    ///
    /// # Errors
    ///
    /// Fails if the bytes encode another type, or exceed the reader's limits.
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError>;

    /// Decodes all of `input` as a single value.
    ///
    /// # Errors
    ///
    /// Fails if [`decode`](Decode::decode) fails, or if bytes remain after the value.
    fn from_bytes(input: &bytes::Bytes) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(input);
        let value = Self::decode(&mut reader)?;
        if reader.remaining() > 0 {
            return Err(DecodeError::Trailing);
        }
        Ok(value)
    }
}
