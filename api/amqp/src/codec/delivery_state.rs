//! Delivery states and outcomes [3.4].

mod modified;
mod received;
mod rejected;
mod simple;

pub use self::modified::Modified;
pub use self::received::Received;
pub use self::rejected::Rejected;
pub use self::simple::{Accepted, Released};

use bytes::BytesMut;

use super::amqp_error::AmqpError;
use super::composite::Composite;
use super::{Decode, DecodeError, Descriptor, Encode, Reader};

/// The state of a delivery. Every variant except `Received` is an outcome.
#[derive(Debug, Clone, PartialEq)]
pub enum DeliveryState {
    /// Part of the message has arrived.
    Received(Received),
    /// The message was processed.
    Accepted,
    /// The message is invalid.
    Rejected(Box<Rejected>),
    /// The message was not and will not be processed.
    Released,
    /// The message was released with modifications.
    Modified(Box<Modified>),
}

impl DeliveryState {
    /// Creates a `Rejected` outcome with `error`.
    pub fn rejected(error: AmqpError) -> DeliveryState {
        DeliveryState::Rejected(Box::new(Rejected { error: Some(error) }))
    }

    /// Returns the state without its error or annotations.
    #[must_use]
    pub fn bare(&self) -> DeliveryState {
        match self {
            DeliveryState::Rejected(_) => {
                DeliveryState::Rejected(Box::new(Rejected { error: None }))
            }
            DeliveryState::Modified(modified) => DeliveryState::Modified(Box::new(Modified {
                delivery_failed: modified.delivery_failed,
                undeliverable_here: modified.undeliverable_here,
                message_annotations: None,
            })),
            short => short.clone(),
        }
    }

    /// Returns `true` if the state is terminal.
    pub fn is_outcome(&self) -> bool {
        !matches!(self, DeliveryState::Received(_))
    }
}

impl Encode for DeliveryState {
    fn encode(&self, out: &mut BytesMut) {
        match self {
            DeliveryState::Received(received) => received.encode(out),
            DeliveryState::Accepted => Accepted {}.encode(out),
            DeliveryState::Rejected(rejected) => rejected.encode(out),
            DeliveryState::Released => Released {}.encode(out),
            DeliveryState::Modified(modified) => modified.encode(out),
        }
    }
}

impl Decode for DeliveryState {
    fn decode(reader: &mut Reader<'_>) -> Result<DeliveryState, DecodeError> {
        Ok(match reader.descriptor()? {
            Descriptor::RECEIVED => DeliveryState::Received(Received::decode_list(reader)?),
            Descriptor::ACCEPTED => {
                Accepted::decode_list(reader)?;
                DeliveryState::Accepted
            }
            Descriptor::REJECTED => {
                DeliveryState::Rejected(Box::new(Rejected::decode_list(reader)?))
            }
            Descriptor::RELEASED => {
                Released::decode_list(reader)?;
                DeliveryState::Released
            }
            Descriptor::MODIFIED => {
                DeliveryState::Modified(Box::new(Modified::decode_list(reader)?))
            }
            other => return Err(DecodeError::UnexpectedDescriptor(other)),
        })
    }
}
