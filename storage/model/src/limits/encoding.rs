//! Encodes limits by name, so that a limit added later takes its default in older rows.

use bincode::de::Decoder;
use bincode::enc::Encoder;
use bincode::error::{DecodeError, EncodeError};
use bincode::{Decode, Encode};

use super::Limits;

impl Encode for Limits {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        serde_json::to_string(self)
            .map_err(|error| EncodeError::OtherString(error.to_string()))?
            .encode(encoder)
    }
}

impl<Context> Decode<Context> for Limits {
    fn decode<D: Decoder<Context = Context>>(decoder: &mut D) -> Result<Self, DecodeError> {
        let text = <String as Decode<Context>>::decode(decoder)?;
        serde_json::from_str(&text).map_err(|error| DecodeError::OtherString(error.to_string()))
    }
}

bincode::impl_borrow_decode!(Limits);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec;

    #[test]
    fn a_missing_limit_decodes_to_its_default() {
        let stored = b"\x01\x15{\"max_twin_depth\":12}";
        let read = codec::decode::<Limits>(1, stored).unwrap();
        let expected = Limits {
            max_twin_depth: 12,
            ..Limits::default()
        };
        assert_eq!(read.1, expected);
        let bytes = codec::encode(1, &expected);
        assert_eq!(codec::decode(1, &bytes), Ok((1, expected)));
    }

    #[test]
    fn a_limit_of_a_later_version_is_refused_and_not_ignored() {
        let stored = b"\x01\x15{\"max_twin_width\":12}";
        assert!(codec::decode::<Limits>(1, stored).is_err());
    }
}
