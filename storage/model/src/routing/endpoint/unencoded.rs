//! An endpoint type that takes no space in the encoding of the struct that has it.

use bincode::de::{Decode, Decoder};
use bincode::enc::{Encode, Encoder};
use bincode::error::{DecodeError, EncodeError};

use super::kind::EndpointType;

/// Decodes as `None`.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Unencoded(pub(super) Option<EndpointType>);

impl Encode for Unencoded {
    fn encode<E: Encoder>(&self, _: &mut E) -> Result<(), EncodeError> {
        Ok(())
    }
}

impl<Context> Decode<Context> for Unencoded {
    fn decode<D: Decoder<Context = Context>>(_: &mut D) -> Result<Self, DecodeError> {
        Ok(Self(None))
    }
}

bincode::impl_borrow_decode!(Unencoded);
