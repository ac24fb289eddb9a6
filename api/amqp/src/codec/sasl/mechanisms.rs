//! The SASL mechanisms that the server offers [5.3.3.1].

use crate::codec::Symbols;
use crate::codec::composite::composite;

composite! {
    /// The `sasl-mechanisms` frame. The list is encoded as an array even if it has a single entry.
    pub struct SaslMechanisms = SASL_MECHANISMS {
        /// At least one name. A server that requires no authentication offers `ANONYMOUS`.
        sasl_server_mechanisms: Symbols => required_some,
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::SaslMechanisms;
    use crate::codec::{Decode, DecodeError, Encode, Symbol, Symbols};

    #[test]
    fn an_empty_mechanism_list_is_rejected() {
        let missing = Err(DecodeError::MissingField("sasl_server_mechanisms"));
        let null = b"\x00\x53\x40\xc0\x02\x01\x40";
        let empty = b"\x00\x53\x40\xc0\x06\x01\xe0\x02\x00\xa3\x00";
        for bytes in [&null[..], empty] {
            let read = SaslMechanisms::from_bytes(&Bytes::from_static(bytes));
            assert_eq!(read, missing, "{bytes:02x?}");
        }
        let one = SaslMechanisms {
            sasl_server_mechanisms: Symbols(vec![Symbol::from("PLAIN")]),
        };
        assert_eq!(SaslMechanisms::from_bytes(&one.to_bytes()), Ok(one));
    }
}
