//! A client that is silent for longer than the idle timeout, like a suspended machine.

use std::time::Duration;

use roost_harness::amqp::Peer;

use crate::fixture::TestCluster;

const TIMEOUT: Duration = Duration::from_secs(30);

/// rhea reconnects after a dropped connection or `amqp:connection:forced`, but not after any other close error:
/// amqp/rhea, `lib/connection.js` (`non_fatal_errors`).
#[tokio::test]
async fn an_idle_client_is_dropped_without_a_fatal_error() {
    let hub = TestCluster::start("silence", 1, &[("AMQP__IDLE_TIMEOUT", "2s")]).await;
    let device = hub.device("sleeper").await;
    let address = hub.node(1).amqp_address();
    let mut peer = Peer::open(address, hub.trust().config(), TIMEOUT).unwrap();
    assert_eq!(peer.put_token(&device.credential.token()).unwrap(), 200);
    // Respond to nothing, including heartbeats and flow frames.
    while let Some(frame) = peer.hear().unwrap() {
        let performative = frame.performative.name();
        assert!(
            !["close", "end", "detach"].contains(&performative),
            "{frame:?}"
        );
    }
}
