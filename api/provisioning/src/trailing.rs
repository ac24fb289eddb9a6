//! The optional last field of the layouts of version 2. Later fields belong in an
//! [`Extension`](roost_model::codec::Extension).

use bincode::de::read::Reader as _;
use bincode::de::{BorrowDecoder, Decoder};
use bincode::enc::Encoder;
use bincode::error::{DecodeError, EncodeError};
use bincode::{BorrowDecode, Decode, Encode};

/// The field that layout 2 appends to layout 1. `None` takes no bytes, so a value without it keeps layout 1.
/// Nothing may be encoded after it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Trailing<T>(pub(crate) Option<T>);

impl<T> Trailing<T> {
    /// Returns the layout version of the value that ends with this field.
    pub(crate) fn version(&self) -> u8 {
        if self.0.is_some() { 2 } else { 1 }
    }
}

impl<T: Encode> Encode for Trailing<T> {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        self.0
            .as_ref()
            .map_or(Ok(()), |value| value.encode(encoder))
    }
}

impl<C, T: Decode<C>> Decode<C> for Trailing<T> {
    fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<Self, DecodeError> {
        if decoder.reader().peek_read(1).is_none() {
            return Ok(Self(None));
        }
        Ok(Self(Some(T::decode(decoder)?)))
    }
}

impl<'de, C, T: Decode<C>> BorrowDecode<'de, C> for Trailing<T> {
    fn borrow_decode<D: BorrowDecoder<'de, Context = C>>(
        decoder: &mut D,
    ) -> Result<Self, DecodeError> {
        <Self as Decode<C>>::decode(decoder)
    }
}

#[cfg(test)]
mod tests {
    use roost_model::codec;

    use super::*;

    #[test]
    fn a_value_without_the_field_keeps_the_first_layout() {
        for (field, bytes) in [(None, vec![1_u8, 7]), (Some(9_u8), vec![2, 7, 9])] {
            let value = (7_u8, Trailing(field));
            assert_eq!(codec::encode(value.1.version(), &value), bytes);
            let (_, decoded) = codec::decode::<(u8, Trailing<u8>)>(2, &bytes).unwrap();
            assert_eq!(decoded, value);
        }
    }
}
