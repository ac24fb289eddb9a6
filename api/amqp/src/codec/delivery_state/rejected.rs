//! The `rejected` outcome [3.4.3].

use crate::codec::amqp_error::AmqpError;
use crate::codec::composite::composite;

composite! {
    /// The message is invalid and cannot be processed.
    pub struct Rejected = REJECTED {
        /// The cause of the rejection.
        error: Option<AmqpError> => optional,
    }
}
