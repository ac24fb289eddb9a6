//! The client's choice of a SASL mechanism [5.3.3.2].

use bytes::Bytes;

use crate::codec::Symbol;
use crate::codec::composite::composite;

composite! {
    /// The `sasl-init` frame.
    pub struct SaslInit = SASL_INIT {
        /// The selected mechanism.
        mechanism: Symbol => required,
        /// The mechanism's first message.
        initial_response: Option<Bytes> => optional,
        /// The target host name.
        hostname: Option<String> => optional,
    }
}
