//! The `end` performative [2.7.8].

use super::AmqpError;
use crate::codec::composite::composite;

composite! {
    /// Frees a channel.
    pub struct End = END {
        /// The error that ended the session, if any.
        error: Option<AmqpError> => optional,
    }
}
