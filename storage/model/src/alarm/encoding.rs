//! The encodings of rules and alarms. Both end in a [`Tail`], so they keep the bytes of level 8 until they use
//! something of level 9. Later fields belong in an [`Extension`](crate::codec::Extension).

use bincode::de::Decoder;
use bincode::enc::Encoder;
use bincode::error::{DecodeError, EncodeError};
use bincode::{Decode, Encode};

use super::record::AlarmRecord;
use crate::document::AlarmRule;

/// An optional field, and the fields that were added after it. The first two variants are encoded like an `Option`.
#[derive(Encode, Decode)]
enum Tail<T, Added> {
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
                let tail = if self.$added == Default::default() {
                    self.$optional.as_ref().map_or(Tail::None, Tail::Some)
                } else {
                    Tail::WithAdded(self.$optional.as_ref(), &self.$added)
                };
                tail.encode(encoder)
            }
        }

        impl<C> Decode<C> for $name {
            fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<Self, DecodeError> {
                $(let $field = Decode::decode(decoder)?;)*
                let ($optional, $added) = match Decode::decode(decoder)? {
                    Tail::None => (None, Default::default()),
                    Tail::Some(value) => (Some(value), Default::default()),
                    Tail::WithAdded(value, added) => (value, added),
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
