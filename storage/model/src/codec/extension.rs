//! Tagged fields that are added to a released layout.

use bincode::de::read::Reader as _;
use bincode::de::{BorrowDecoder, Decoder};
use bincode::enc::Encoder;
use bincode::error::{DecodeError, EncodeError};
use bincode::{BorrowDecode, Decode, Encode};
use serde::{Deserialize, Serialize};

/// The byte that bincode reserves for extensions. No variable-length integer begins with it.
const TAG: u8 = 255;

/// The fields that a struct has gained since its layout was released. `F` is an enum with a variant for each field,
/// or the item of a single added list.
///
/// An empty extension takes no bytes, so a value that uses no new field keeps its released encoding, even inside a list
/// or another struct. Otherwise the encoding is the byte 255, followed by the list of fields. A release that lacks the
/// extension or one of its variants fails to decode the value, so it never drops a field.
///
/// - Declare the extension directly before a field that cannot begin with 255: a string, collection, `Option`, `bool`,
///   derived enum, or integer of 16 bits or more. A `u8`, float, array or nested struct does not qualify.
/// - Add variants only at the end of `F`, because a variant's index is its tag.
/// - Set a field only once the cluster has reached the [`Level`](crate::Level) that introduced it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Extension<F>(pub Vec<F>);

impl<F> Extension<F> {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the value of an extension that is a single optional field.
    pub fn get(&self) -> Option<&F> {
        self.0.first()
    }
}

impl<F> From<Option<F>> for Extension<F> {
    fn from(field: Option<F>) -> Self {
        Self(Vec::from_iter(field))
    }
}

impl<F> Default for Extension<F> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<F: Encode> Encode for Extension<F> {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        if self.0.is_empty() {
            return Ok(());
        }
        (TAG, &self.0).encode(encoder)
    }
}

impl<C, F: Decode<C>> Decode<C> for Extension<F> {
    fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<Self, DecodeError> {
        if decoder.reader().peek_read(1) != Some(&[TAG]) {
            return Ok(Self::default());
        }
        decoder.reader().consume(1);
        Decode::decode(decoder).map(Self)
    }
}

impl<'de, C, F: Decode<C>> BorrowDecode<'de, C> for Extension<F> {
    fn borrow_decode<D: BorrowDecoder<'de, Context = C>>(
        decoder: &mut D,
    ) -> Result<Self, DecodeError> {
        Decode::decode(decoder)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::codec::{decode, encode};

    #[derive(Debug, PartialEq, Encode, Decode)]
    enum Field {
        Unit(String),
        Limit(u8),
    }

    /// `Field`, as a release without `Limit` declares it.
    #[derive(Decode)]
    enum EarlierField {
        Unit(#[expect(dead_code, reason = "only decoding is tested")] String),
    }

    #[test]
    fn each_item_of_a_list_has_its_own_fields() {
        let fields = Extension(vec![Field::Unit("K".into()), Field::Limit(9)]);
        let list = vec![(fields, 7_u32), (Extension::default(), 8)];
        let bytes = encode(1, &list);
        assert_eq!(bytes, [1, 2, 255, 2, 0, 1, b'K', 1, 9, 7, 8]);
        assert_eq!(decode(1, &bytes), Ok((1, list)));
    }

    #[test]
    fn an_earlier_release_refuses_a_field_that_it_does_not_know() {
        let [known, unknown] = [Field::Unit("K".into()), Field::Limit(9)]
            .map(|field| encode(1, &(Extension(vec![field]), 7_u32)));
        assert!(decode::<u32>(1, &known).is_err());
        assert!(decode::<(Extension<EarlierField>, u32)>(1, &known).is_ok());
        assert!(decode::<(Extension<EarlierField>, u32)>(1, &unknown).is_err());
    }

    proptest! {
        #[test]
        fn an_empty_extension_keeps_the_released_bytes(number: u128, shift in 0..128, text: String) {
            let empty = Extension::<Field>::default;
            let released = encode(1, &(255_u16, number >> shift, &text));
            let extended = (empty(), 255_u16, empty(), number >> shift, empty(), text);
            prop_assert_eq!(&encode(1, &extended), &released);
            prop_assert_eq!(decode(1, &released), Ok((1, extended)));
        }
    }
}
