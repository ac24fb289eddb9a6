//! The settings that say how long events are kept, and their encoding.

use std::time::Duration;

use bincode::de::Decoder;
use bincode::enc::Encoder;
use bincode::error::{DecodeError, EncodeError};
use bincode::{Decode, Encode};
use serde::{Deserialize, Serialize};

use crate::byte_size::ByteSize;
use crate::codec::Extension;
use crate::level::Level;

/// The size that a hub stores if none is set. Up to release 0.7, it was also the limit.
const STORED_IF_UNSET: ByteSize = ByteSize::gibibytes(4);
const UNSET: ByteSize = ByteSize::new(0);

/// How long events stay readable.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Retention {
    /// Older events are deleted once no route or kept session is waiting for them, or when disk space is needed.
    #[serde(with = "crate::duration")]
    pub age: Duration,
    /// Older events are deleted even if a route or kept session is waiting for them. Zero is no limit.
    #[serde(with = "crate::duration")]
    pub max_age: Duration,
    /// The oldest events are deleted when a partition holds more than this. Zero is no limit.
    pub partition_size: ByteSize,
}

/// The fields that [`Retention`] has gained. Variants are encoded by position: append only.
#[derive(Encode, Decode)]
enum RetentionField {
    MaxAge(Duration),
}

impl Retention {
    /// Returns how many bytes of events a partition may hold in a cluster of this level; `u64::MAX` without a limit.
    pub fn size_limit(&self, level: Level) -> u64 {
        match self.partition_size {
            UNSET if level < Level::V0_8 => STORED_IF_UNSET.bytes(),
            UNSET => u64::MAX,
            size => size.bytes(),
        }
    }

    /// Returns the level that a cluster needs to store these settings.
    pub fn level(&self) -> Level {
        if self.max_age.is_zero() {
            Level::FLOOR
        } else {
            Level::V0_8
        }
    }

    /// Returns the settings that a hub without [`Self::max_age`] has stored.
    pub fn from_stored(age: Duration, size: ByteSize) -> Self {
        Self {
            age,
            max_age: Duration::ZERO,
            partition_size: match size {
                STORED_IF_UNSET => UNSET,
                _ if size.bytes() == STORED_IF_UNSET.bytes() + 1 => STORED_IF_UNSET,
                _ => size,
            },
        }
    }
}

impl Default for Retention {
    fn default() -> Self {
        Self::from_stored(Duration::from_hours(24), STORED_IF_UNSET)
    }
}

impl Encode for Retention {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        let size = match self.partition_size {
            UNSET => STORED_IF_UNSET,
            // One more byte tells a chosen limit of this size from none.
            STORED_IF_UNSET => ByteSize::new(STORED_IF_UNSET.bytes() + 1),
            size => size,
        };
        let added = (!self.max_age.is_zero()).then_some(RetentionField::MaxAge(self.max_age));
        (Extension(Vec::from_iter(added)), self.age, size).encode(encoder)
    }
}

impl<C> Decode<C> for Retention {
    fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<Self, DecodeError> {
        let (Extension(mut added), age, size) = Decode::decode(decoder)?;
        let max_age = added.pop().map(|RetentionField::MaxAge(age)| age);
        Ok(Self {
            max_age: max_age.unwrap_or_default(),
            ..Self::from_stored(age, size)
        })
    }
}

bincode::impl_borrow_decode!(Retention);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec;

    #[test]
    fn the_former_default_size_is_no_limit_once_the_upgrade_is_finished() {
        let stored = codec::encode(1, &(Duration::from_hours(24), ByteSize::gibibytes(4)));
        let (_, retention) = codec::decode::<Retention>(1, &stored).unwrap();
        assert_eq!(retention, Retention::default());
        assert_eq!(retention.size_limit(Level::FLOOR), 4 << 30);
        assert_eq!(retention.size_limit(Level::V0_8), u64::MAX);
        assert_eq!(codec::encode(1, &retention), stored);
    }

    #[test]
    fn a_chosen_size_and_a_maximum_age_are_stored() {
        for gibibytes in [1, 4, 5] {
            let retention = Retention {
                max_age: Duration::from_hours(48),
                partition_size: ByteSize::gibibytes(gibibytes),
                ..Retention::default()
            };
            assert_eq!(retention.size_limit(Level::V0_8), gibibytes << 30);
            let stored = codec::encode(1, &retention);
            assert_eq!(codec::decode(1, &stored), Ok((1, retention)));
        }
    }
}
