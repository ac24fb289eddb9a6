//! Sessions whose state is allocated when they are first used.

use super::client::{Client, attach, begin};
use crate::codec::Role;
use crate::codec::performative::Performative;
use crate::engine::Event;

/// Returns a client with one session, and deferred ones on the channels 1 to 3.
fn with_deferred_sessions() -> Client {
    let mut client = Client::running();
    client.engine.defers_sessions = true;
    for channel in 1..=3 {
        client.send_frame(channel, &begin());
    }
    assert!(client.events().is_empty());
    let frames = client.frames().into_iter();
    let begins = frames.filter(|(_, frame, _)| matches!(frame, Performative::Begin(_)));
    assert!(begins.map(|(channel, ..)| channel).eq(1..=3));
    client
}

#[test]
fn a_deferred_session_counts_once_the_client_uses_it() {
    let mut client = with_deferred_sessions();
    client.send_frame(2, &attach(0, Role::Sender));
    assert!(matches!(
        client.events()[..],
        [Event::SessionBegun(_), Event::Attaching(_)]
    ));
    assert_eq!(client.engine.sessions(), 2);
    assert!(client.frames().is_empty());
}

#[test]
fn a_deferred_channel_cannot_be_begun_again() {
    let mut client = with_deferred_sessions();
    client.send_frame(3, &begin());
    client.events();
    assert_eq!(client.closing_frame().0, "close");
}
