//! The client's response to a SASL challenge [5.3.3.4].

use bytes::Bytes;

use crate::codec::composite::composite;

composite! {
    /// The `sasl-response` frame.
    pub struct SaslResponse = SASL_RESPONSE {
        /// Mechanism-specific response data.
        response: Bytes => required,
    }
}
