//! State that is left out of a type's encoding.

use bincode::de::Decoder;
use bincode::enc::Encoder;
use bincode::error::{DecodeError, EncodeError};
use bincode::{BorrowDecode, Decode, Encode};

/// A value that encodes to no bytes, and decodes to its default.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Transient<T>(pub(crate) T);

impl<T> Encode for Transient<T> {
    fn encode<E: Encoder>(&self, _: &mut E) -> Result<(), EncodeError> {
        Ok(())
    }
}

impl<Context, T: Default> Decode<Context> for Transient<T> {
    fn decode<D: Decoder<Context = Context>>(_: &mut D) -> Result<Self, DecodeError> {
        Ok(Self::default())
    }
}

impl<'de, Context, T: Default> BorrowDecode<'de, Context> for Transient<T> {
    fn borrow_decode<D: bincode::de::BorrowDecoder<'de, Context = Context>>(
        _: &mut D,
    ) -> Result<Self, DecodeError> {
        Ok(Self::default())
    }
}
