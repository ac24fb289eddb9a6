//! Sessions beyond the host's limit.

use super::client::{Client, attach, begin};
use crate::codec::Role;
use crate::codec::performative::Performative;
use crate::engine::Event;

/// Returns a client with one session, the limit, and deferred ones on the channels 1 to 3.
fn with_deferred_sessions() -> Client {
    let mut client = Client::running();
    client.engine.limit_sessions(1);
    for channel in 1..=3 {
        client.send_frame(channel, &begin());
    }
    assert!(client.events().is_empty());
    client
}

fn begun_channels(client: &mut Client) -> Vec<u16> {
    let frames = client.frames().into_iter();
    let begins = frames.filter(|(_, frame, _)| matches!(frame, Performative::Begin(_)));
    begins.map(|(channel, ..)| channel).collect()
}

#[test]
fn deferred_sessions_begin_when_the_limit_rises() {
    let mut client = with_deferred_sessions();
    client.sender(0, 10);
    assert!(begun_channels(&mut client).is_empty());
    client.engine.limit_sessions(2);
    assert_eq!(begun_channels(&mut client), [1]);
    client.engine.limit_sessions(usize::MAX);
    assert_eq!(begun_channels(&mut client), [2, 3]);
}

#[test]
fn a_deferred_session_begins_when_the_client_uses_it() {
    let mut client = with_deferred_sessions();
    client.send_frame(2, &attach(0, Role::Sender));
    assert!(matches!(
        client.events()[..],
        [Event::SessionBegun(_), Event::Attaching(_)]
    ));
    assert_eq!(begun_channels(&mut client), [2]);
}

#[test]
fn a_deferred_channel_cannot_be_begun_again() {
    let mut client = with_deferred_sessions();
    client.send_frame(3, &begin());
    client.events();
    assert_eq!(client.closing_frame().0, "close");
    client.engine.limit_sessions(usize::MAX);
    assert!(begun_channels(&mut client).is_empty());
}
