//! The encodings of rules and alarms. Both end in a [`Tail`], so they keep the bytes of level 8 until they use
//! something of level 9. Later fields belong in an [`Extension`], as the measurements do.

use bincode::de::Decoder;
use bincode::enc::Encoder;
use bincode::error::{DecodeError, EncodeError};
use bincode::{Decode, Encode};

use super::record::AlarmRecord;
use crate::codec::Extension;
use crate::document::{AlarmRule, AlarmRules};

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

/// The fields that [`AlarmRules`] has gained since level 9.
#[derive(Encode, Decode)]
enum RulesField<M, D> {
    Measurements(M),
    /// Since level 11.
    Decoders(D),
}

impl Encode for AlarmRules {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        let added = [
            (!self.measurements.is_empty()).then_some(RulesField::Measurements(&self.measurements)),
            (!self.decoders.is_empty()).then_some(RulesField::Decoders(&self.decoders)),
        ];
        (
            Extension(added.into_iter().flatten().collect()),
            &self.by_name,
            self.last_created_at,
        )
            .encode(encoder)
    }
}

impl<C> Decode<C> for AlarmRules {
    fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<Self, DecodeError> {
        let (Extension(added), by_name, last_created_at) = Decode::decode(decoder)?;
        let mut rules = Self {
            by_name,
            last_created_at,
            ..Self::default()
        };
        for field in added {
            match field {
                RulesField::Measurements(all) => rules.measurements = all,
                RulesField::Decoders(all) => rules.decoders = all,
            }
        }
        Ok(rules)
    }
}

bincode::impl_borrow_decode!(AlarmRules);
