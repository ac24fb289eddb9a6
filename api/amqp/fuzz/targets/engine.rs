//! Checks that the engine survives arbitrary input in arbitrary chunks and writes only complete frames.

#![no_main]

use std::sync::Arc;
use std::time::Instant;

use bytes::{Bytes, BytesMut};
use libfuzzer_sys::fuzz_target;
use roost_amqp_protocol::codec::delivery_state::DeliveryState;
use roost_amqp_protocol::codec::message::Message;
use roost_amqp_protocol::codec::sasl::SaslCode;
use roost_amqp_protocol::engine::{Accept, Engine, EngineConfig, Event, Outgoing};

/// Maximum number of events per input. More would indicate amplification.
const MAX_EVENTS: usize = 100_000;
const MAX_OUTPUT: usize = 64 * 1024;

/// Handles `event` as a host that accepts everything.
fn handle_event(engine: &mut Engine, event: Event) {
    match event {
        Event::Authenticate { .. } => engine.authenticate(SaslCode::Ok),
        Event::Attaching(mut attaching) => {
            let accept = Accept::as_asked(&mut attaching);
            let _ = engine.accept(attaching.link, accept);
            let _ = engine.grant(attaching.link, 10);
        }
        Event::Delivery(delivery) => {
            let _ = Message::decode(&delivery.payload);
            let _ = engine.settle(delivery.link, delivery.delivery, DeliveryState::Accepted);
        }
        Event::Credit { link, .. } => {
            let outgoing = Outgoing::new(Bytes::from_static(b"\0\x53\x75\xa0\x03abc"));
            while engine.buffered() < MAX_OUTPUT && engine.send(link, outgoing.clone()).is_ok() {}
        }
        Event::Drain { link } => {
            let _ = engine.drained(link);
        }
        Event::Disposition {
            link,
            delivery,
            state,
            settled: false,
            ..
        } => {
            let state = state.unwrap_or(DeliveryState::Released);
            let _ = engine.settle(link, delivery, state);
        }
        _ => {}
    }
}

/// Asserts that `bytes` consists of complete frames and protocol headers.
fn assert_complete_frames(mut bytes: BytesMut) {
    while !bytes.is_empty() {
        let size = match bytes.first_chunk() {
            Some(b"AMQP") => 8,
            Some(size) => u32::from_be_bytes(*size) as usize,
            None => panic!("incomplete frame"),
        };
        assert!((8..=bytes.len()).contains(&size), "a frame of {size} bytes");
        let _ = bytes.split_to(size);
    }
}

fuzz_target!(|input: &[u8]| {
    // The first byte sets the chunk size.
    let Some((chunk_size, input)) = input.split_first() else {
        return;
    };
    let now = Instant::now();
    let mut engine = Engine::new(Arc::new(EngineConfig::new("hub")), now);
    let mut buffer = BytesMut::new();
    let mut events = 0;
    for chunk in input.chunks(usize::from(*chunk_size) + 1) {
        buffer.extend_from_slice(chunk);
        while let Some(event) = engine.poll(now, &mut buffer) {
            events += 1;
            assert!(events < MAX_EVENTS, "too many events for one input");
            handle_event(&mut engine, event);
        }
        assert_complete_frames(engine.transmit(now));
    }
    let deadline = engine.next_deadline();
    engine.on_deadline(deadline);
    assert_complete_frames(engine.transmit(deadline));
});
