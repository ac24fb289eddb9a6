//! The message is invalid [3.4.3].

use crate::codec::amqp_error::AmqpError;
use crate::codec::composite::composite;

composite! {
    /// Why a message is not taken.
    pub struct Rejected = REJECTED {
        /// The cause of the rejection.
        error: Option<AmqpError> => optional,
    }
}
