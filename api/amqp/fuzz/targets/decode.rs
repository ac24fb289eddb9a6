//! Checks that the decoders either reject arbitrary input or return a value that round-trips.

#![no_main]

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use roost_amqp_protocol::codec::message::Message;
use roost_amqp_protocol::codec::performative::Performative;
use roost_amqp_protocol::codec::sasl::{SaslInit, SaslMechanisms, SaslOutcome};
use roost_amqp_protocol::codec::{Decode, Encode, Value};

/// Asserts that a decoded value round-trips. Compares debug output, because floats may be NaN.
fn assert_round_trips<T: Decode + Encode + std::fmt::Debug>(bytes: &Bytes) {
    if let Ok(value) = T::from_bytes(bytes) {
        let encoded = value.to_bytes();
        let decoded = T::from_bytes(&encoded).expect("encoded values should decode");
        assert_eq!(format!("{decoded:?}"), format!("{value:?}"));
    }
}

fuzz_target!(|input: &[u8]| {
    let bytes = Bytes::copy_from_slice(input);
    assert_round_trips::<Value>(&bytes);
    assert_round_trips::<Performative>(&bytes);
    assert_round_trips::<SaslInit>(&bytes);
    assert_round_trips::<SaslMechanisms>(&bytes);
    assert_round_trips::<SaslOutcome>(&bytes);
    if let Ok(message) = Message::decode(&bytes) {
        let decoded = Message::decode(&message.to_bytes()).expect("encoded values should decode");
        assert_eq!(format!("{decoded:?}"), format!("{message:?}"));
        if let Some(Ok(value)) = message.body.to_value() {
            let _ = value.to_bytes();
        }
    }
});
