//! The encodings of rules and alarms. Both end in an [`Extension`], so they keep the bytes of level 8 until they use
//! something of level 9.

use bincode::de::Decoder;
use bincode::enc::Encoder;
use bincode::error::{DecodeError, EncodeError};
use bincode::{Decode, Encode};

use super::record::AlarmRecord;
use crate::document::AlarmRule;

/// An optional field, and the fields that were added after it. The first two variants are encoded like an `Option`.
#[derive(Encode, Decode)]
enum Extension<T, Added> {
    None,
    Some(T),
    /// Since level 9.
    WithAdded(Option<T>, Added),
}

macro_rules! extended_encoding {
    ($name:ident { $($field:ident),*; $optional:ident, $added:ident }) => {
        impl Encode for $name {
            fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
                $(Encode::encode(&self.$field, encoder)?;)*
                let extension = if self.$added == Default::default() {
                    self.$optional.as_ref().map_or(Extension::None, Extension::Some)
                } else {
                    Extension::WithAdded(self.$optional.as_ref(), &self.$added)
                };
                extension.encode(encoder)
            }
        }

        impl<C> Decode<C> for $name {
            fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<Self, DecodeError> {
                $(let $field = Decode::decode(decoder)?;)*
                let ($optional, $added) = match Decode::decode(decoder)? {
                    Extension::None => (None, Default::default()),
                    Extension::Some(value) => (Some(value), Default::default()),
                    Extension::WithAdded(value, added) => (value, added),
                };
                Ok(Self { $($field,)* $optional, $added })
            }
        }

        bincode::impl_borrow_decode!($name);
    };
}

extended_encoding! {
    AlarmRule { silent_for, target_condition, created_at, severity; value, options }
}
extended_encoding! {
    AlarmRecord { device, generation, rule, rule_created_at, severity, since, cause; acknowledgement, details }
}
