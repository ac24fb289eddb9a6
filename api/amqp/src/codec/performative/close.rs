//! The `close` performative [2.7.9].

use super::AmqpError;
use crate::codec::composite::composite;

composite! {
    /// The last frame of each side.
    pub struct Close = CLOSE {
        /// The error that closed the connection, if any.
        error: Option<AmqpError> => optional,
    }
}
