//! Tests each default limit at its boundary and one past it.

use bytes::Bytes;

use super::client::{Client, attach, begin, open, transfer};
use crate::codec::performative::{Open, Transfer};
use crate::codec::sasl::SaslInit;
use crate::codec::{Encode, Role, Symbol};
use crate::engine::{Event, Outgoing, SendError};
use crate::frame::ProtocolHeader;
use crate::limits;

/// Bytes in front of a frame's body.
const HEADER_BYTES: usize = 8;

fn part(delivery: u32) -> Transfer {
    Transfer {
        more: true,
        ..transfer(0, delivery)
    }
}

fn opened(open: &Open) -> Client {
    let mut client = Client::connect();
    client.raw(ProtocolHeader::Amqp.bytes());
    client.send_frame(0, open);
    client
}

#[test]
fn the_frame_size_limit_is_exact() {
    let room = limits::MAX_FRAME_SIZE as usize - HEADER_BYTES - transfer(0, 0).to_bytes().len();
    let client_sending = |payload: usize| {
        let mut client = Client::running();
        client.sender(0, 10);
        client.send_with_payload(0, &transfer(0, 0), &vec![b'x'; payload]);
        client
    };
    let mut fits = client_sending(room);
    assert!(matches!(fits.events()[..], [Event::Delivery(_)]));
    let mut larger = client_sending(room + 1);
    assert!(matches!(larger.events()[..], [.., Event::Closed { .. }]));
    assert_eq!(larger.closing_frame().0, "close");
}

#[test]
fn sasl_frames_have_a_lower_size_limit() {
    let init = |response: usize| SaslInit {
        mechanism: Symbol::from("PLAIN"),
        initial_response: Some(
            [b"\0u\0".to_vec(), vec![b'p'; response - 3]]
                .concat()
                .into(),
        ),
        hostname: None,
    };
    let overhead = init(1_000).to_bytes().len() - 1_000;
    let room = limits::MAX_SASL_FRAME_SIZE as usize - HEADER_BYTES - overhead;
    let client_sending = |response: usize| {
        let mut client = Client::connect();
        client.raw(b"AMQP\x03\x01\x00\x00");
        client.sasl(&init(response));
        client
    };
    let mut fits = client_sending(room);
    assert!(matches!(fits.events()[..], [Event::Authenticate { .. }]));
    let mut larger = client_sending(room + 1);
    assert!(matches!(larger.events()[..], [.., Event::Closed { .. }]));
    assert!(larger.engine.is_finished());
}

#[test]
fn the_clients_frame_size_and_idle_timeout_have_minimums() {
    let minimum = limits::MIN_MAX_FRAME_SIZE;
    let idle = u32::try_from(limits::MIN_PEER_IDLE_TIMEOUT.as_millis()).unwrap();
    for (open, fits) in [
        (
            Open {
                max_frame_size: minimum,
                ..open()
            },
            true,
        ),
        (
            Open {
                max_frame_size: minimum - 1,
                ..open()
            },
            false,
        ),
        (
            Open {
                idle_time_out: Some(idle),
                ..open()
            },
            true,
        ),
        (
            Open {
                idle_time_out: Some(idle - 1),
                ..open()
            },
            false,
        ),
    ] {
        let mut client = opened(&open);
        let events = client.events();
        let is_open = matches!(events[..], [Event::Opened(_)]);
        assert_eq!(is_open, fits, "{open:?}: {events:?}");
    }
}

#[test]
fn link_names_and_delivery_tags_are_limited_in_length() {
    for (length, fits) in [
        (limits::MAX_LINK_NAME, true),
        (limits::MAX_LINK_NAME + 1, false),
    ] {
        let mut client = Client::running();
        let mut requested = attach(0, Role::Sender);
        requested.name = "n".repeat(length);
        client.send_frame(0, &requested);
        let attaches = matches!(client.events()[..], [Event::Attaching(_)]);
        assert_eq!(attaches, fits, "{length}");
    }
    for (length, fits) in [
        (limits::MAX_DELIVERY_TAG, true),
        (limits::MAX_DELIVERY_TAG + 1, false),
    ] {
        let mut client = Client::running();
        client.sender(0, 10);
        let tagged = Transfer {
            delivery_tag: Some(vec![0; length].into()),
            ..transfer(0, 0)
        };
        client.send_with_payload(0, &tagged, b"x");
        let delivered = matches!(client.events()[..], [Event::Delivery(_)]);
        assert_eq!(delivered, fits, "{length}");
    }
}

#[test]
fn the_session_window_limit_is_exact() {
    let window = limits::INCOMING_WINDOW;
    let mut client = Client::running();
    client.sender(0, window + 1);
    for delivery in 0..window {
        client.send_with_payload(0, &transfer(0, delivery), b"x");
    }
    // The engine is not polled between transfers, so that the window does not open again.
    let mut overflowing = Client::running();
    overflowing.sender(0, window + 1);
    for delivery in 0..=window {
        overflowing.send_with_payload(0, &transfer(0, delivery), b"x");
    }
    assert_eq!(client.events().len(), window as usize);
    assert!(matches!(
        overflowing.events()[..],
        [.., Event::Ended { .. }]
    ));
    let violation = "amqp:session:window-violation".to_owned();
    assert_eq!(overflowing.closing_frame(), ("end", violation));
}

#[test]
fn the_message_size_limit_is_exact() {
    let limit = usize::try_from(limits::MAX_MESSAGE_SIZE).unwrap();
    for (size, fits) in [(limit, true), (limit + 1, false)] {
        let mut client = Client::running();
        client.sender(0, 10);
        let payload = vec![b'x'; size];
        for chunk in payload.chunks(32_768) {
            client.send_with_payload(0, &part(0), chunk);
        }
        client.send_with_payload(0, &transfer(0, 0), &[]);
        let events = client.events();
        let delivered = matches!(events[..], [Event::Delivery(_)]);
        assert_eq!(delivered, fits, "{size}: {events:?}");
        if !fits {
            let exceeded = "amqp:link:message-size-exceeded".to_owned();
            assert_eq!(client.closing_frame(), ("detach", exceeded));
        }
    }
}

#[test]
fn reassembly_memory_is_limited() {
    let limit = limits::MAX_ASSEMBLY_BYTES;
    let message_size = usize::try_from(limits::MAX_MESSAGE_SIZE).unwrap();
    let mut client = Client::running();
    let links = u32::try_from(limit / message_size).unwrap();
    for handle in 0..=links {
        client.sender(handle, 10);
    }
    let chunk = vec![b'x'; 32_768];
    for handle in 0..links {
        for _ in 0..message_size / chunk.len() {
            let unfinished = Transfer {
                more: true,
                ..transfer(handle, handle)
            };
            client.send_with_payload(0, &unfinished, &chunk);
            assert!(client.events().is_empty());
        }
    }
    assert_eq!(client.engine.partial_bytes, limit);
    client.frames();
    let one_more = Transfer {
        more: true,
        ..transfer(links, links)
    };
    client.send_with_payload(0, &one_more, b"x");
    client.events();
    let exceeded = "amqp:resource-limit-exceeded".to_owned();
    assert_eq!(client.closing_frame(), ("detach", exceeded));
}

#[test]
fn sending_stops_at_the_limit_of_unsettled_deliveries() {
    let mut client = opened(&open());
    client.send_frame(
        0,
        &crate::codec::performative::Begin {
            incoming_window: u32::MAX >> 1,
            ..begin()
        },
    );
    client.events();
    client.frames();
    let link = client.attached(&attach(0, Role::Receiver));
    let mut credit = super::client::flow(0, 0, u32::MAX >> 1);
    credit.incoming_window = u32::MAX >> 1;
    client.send_frame(0, &credit);
    client.events();
    let message = || Outgoing::new(Bytes::from_static(b"x"));
    for _ in 0..limits::MAX_UNSETTLED {
        client.engine.send(link, message()).unwrap();
        client.bytes();
    }
    assert_eq!(
        client.engine.send(link, message()),
        Err(SendError::NoCredit)
    );
    client.send_frame(0, &super::client::disposition(Role::Receiver, 0, 0, true));
    client.events();
    client.engine.send(link, message()).unwrap();
}

#[test]
fn refused_links_that_are_never_detached_end_the_connection() {
    const LINKS: u32 = 4;
    let mut client = Client::running_with(|config| config.max_links = LINKS as usize);
    for handle in 0..2 * LINKS {
        client.send_frame(0, &attach(handle, Role::Sender));
    }
    let events = client.events();
    assert!(
        events
            .iter()
            .all(|event| matches!(event, Event::Attaching(_))),
        "{events:?}"
    );
    assert_eq!(events.len(), LINKS as usize);
    client.frames();
    client.send_frame(0, &attach(2 * LINKS, Role::Sender));
    assert!(matches!(client.events()[..], [Event::Closed { .. }]));
    let exceeded = "amqp:resource-limit-exceeded".to_owned();
    assert_eq!(client.closing_frame(), ("close", exceeded));
}
