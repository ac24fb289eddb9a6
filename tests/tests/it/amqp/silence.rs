//! A client that says nothing for longer than the idle time-out, as a machine that slept.

use std::time::Duration;

use roost_chaos::harness::amqp::Peer;

use crate::fixture::OwnHub;

const PATIENCE: Duration = Duration::from_secs(30);

/// rhea connects again after a line that is cut, and after `amqp:connection:forced`, but after no other error of a
/// close frame: amqp/rhea, `lib/connection.js` (`non_fatal_errors`).
#[tokio::test]
async fn a_client_that_slept_finds_its_line_cut_and_no_error_that_keeps_it_away() {
    let hub = OwnHub::start("silence", 1, &[("AMQP__IDLE_TIMEOUT", "2s")]).await;
    let device = hub.device("sleeper").await;
    let address = hub.node(1).amqp_address();
    let mut peer = Peer::open(address, hub.trust().config(), PATIENCE).unwrap();
    assert_eq!(peer.put_token(&device.credential.token()).unwrap(), 200);
    // What is said on the way is not answered, heartbeats and credit among it.
    while let Some(said) = peer.hear().unwrap() {
        let what = said.performative.name();
        assert!(!["close", "end", "detach"].contains(&what), "{said:?}");
    }
}
