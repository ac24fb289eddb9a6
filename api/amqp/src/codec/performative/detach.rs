//! The `detach` performative [2.7.7].

use super::AmqpError;
use crate::codec::composite::composite;

composite! {
    /// Frees a handle.
    pub struct Detach = DETACH {
        /// This side's handle for the link.
        handle: u32 => required,
        /// Whether the link is closed permanently.
        closed: bool => default(false),
        /// The error that detached the link, if any.
        error: Option<AmqpError> => optional,
    }
}
