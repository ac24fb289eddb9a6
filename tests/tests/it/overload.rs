//! Failure of a node with more sessions than one request can confirm.

use std::time::Duration;

use reqwest::Method;
use roost_harness::amqp::Peer;
use roost_harness::{Timeout, until};

use crate::amqp::gateway::{attach_all, bulk, send_all};
use crate::fixture::TestCluster;

/// On each gateway: more than 256 in each of the four partitions.
const DEVICES: usize = 1400;

#[tokio::test]
async fn a_dead_nodes_sessions_end_with_few_log_lines_and_others_stay_open() {
    let mut hub = TestCluster::start("overload", 3, &[("SESSIONS__SESSION_GRACE", "2s")]).await;
    let host = hub.device("first").await.credential.host.to_string();
    let [mut staying, mut lost] = [1, 3].map(|node| {
        let names = Vec::from_iter((0..DEVICES).map(|number| format!("at-{node}-{number}")));
        let address = hub.node(node).amqp_address();
        let tls = hub.trust().config();
        (None::<Peer>, names, move || {
            Peer::open(address, tls.clone(), Duration::from_secs(60)).unwrap()
        })
    });
    for (peer, names, open) in [&mut staying, &mut lost] {
        bulk(&hub.owner(), names, "create").await;
        attach_all(peer.insert(open()), &host, names);
    }

    hub.kill(3);
    let peer = staying.0.as_mut().unwrap();
    let names = &staying.1;
    send_all(peer, names);
    let ended = until(
        "the end of the dead node's sessions",
        Timeout::seconds(180),
        async || {
            let statistics = hub.call(Method::GET, "/statistics/service", None).await;
            let connected = &statistics["connectedDeviceCount"];
            (*connected == DEVICES)
                .then_some(())
                .ok_or_else(|| connected.to_string())
        },
    );
    ended.await.unwrap();

    send_all(peer, names);
    let log = hub.log(1) + &hub.log(2);
    assert!(!log.contains("that the leader has ended"), "{log}");
    assert!(log.matches("not confirmed in time").count() <= 8, "{log}");
}
