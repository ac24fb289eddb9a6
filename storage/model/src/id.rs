//! Identifiers. String ids are constructed only by parsing, including when decoded, so they are always valid.
//!
//! Numeric ids are newtypes, so a [`NodeId`] cannot be passed as a [`HubId`].

mod counter;
mod device;
mod hub;
mod identity;

pub(crate) use counter::number_type;
pub use counter::{
    ConnectionEpoch, Generation, HubId, Incarnation, InvalidNumber, NodeId, PartitionId,
};
pub use device::{DEVICE_PLACEHOLDER, DeviceId, InvalidId, ModuleId, with_device};
pub use hub::{HubName, InvalidHubName};
pub use identity::{Identity, NoNewId};

/// Implements bincode for a type that is encoded as a string and validated by parsing when decoded.
macro_rules! bincode_as_text {
    ($type:ty) => {
        impl bincode::Encode for $type {
            fn encode<E: bincode::enc::Encoder>(
                &self,
                encoder: &mut E,
            ) -> Result<(), bincode::error::EncodeError> {
                self.as_str().encode(encoder)
            }
        }

        impl<Context> bincode::Decode<Context> for $type {
            fn decode<D: bincode::de::Decoder<Context = Context>>(
                decoder: &mut D,
            ) -> Result<Self, bincode::error::DecodeError> {
                let text = <String as bincode::Decode<Context>>::decode(decoder)?;
                text.parse()
                    .map_err(|error| bincode::error::DecodeError::OtherString(format!("{error}")))
            }
        }

        bincode::impl_borrow_decode!($type);
    };
}
pub(crate) use bincode_as_text;
