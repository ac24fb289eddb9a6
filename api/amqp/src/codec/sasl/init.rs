//! The client's choice of a SASL mechanism [5.3.3.2].

use bytes::Bytes;

use crate::codec::Symbol;
use crate::codec::composite::composite;

composite! {
    /// The mechanism and the first words in it.
    pub struct SaslInit = SASL_INIT {
        /// Its name.
        mechanism: Symbol => required,
        /// The mechanism's first message.
        initial_response: Option<Bytes> => optional,
        /// The host that the client means.
        hostname: Option<String> => optional,
    }
}
