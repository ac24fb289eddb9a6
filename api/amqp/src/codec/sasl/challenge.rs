//! The server's SASL challenge [5.3.3.3].

use bytes::Bytes;

use crate::codec::composite::composite;

composite! {
    /// The `sasl-challenge` frame.
    pub struct SaslChallenge = SASL_CHALLENGE {
        /// Mechanism-specific challenge data.
        challenge: Bytes => required,
    }
}
