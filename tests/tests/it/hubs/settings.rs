//! Each hub has its own limits, policies, events and certificate.

use std::net::{SocketAddr, TcpStream};

use roost_harness::until;
use rustls::ClientConnection;

use super::{CLUSTER, FIRST, SECOND, both_hubs};
use crate::fixture::WAIT_TIMEOUT;

#[tokio::test]
async fn limits_policies_and_events_of_one_hub_do_not_count_in_the_other() {
    CLUSTER.roost(
        "hub set limits.max_message_bytes=4096 events=deviceLifecycleEvents --hub second.test",
    );
    CLUSTER.roost("policy create boards --rights RegistryRead --hub second.test");
    assert!(!CLUSTER.roost("policy list").contains("boards"));
    for (hub, (status, announced_by)) in both_hubs()
        .into_iter()
        .zip([(204, None), (413, Some("second"))])
    {
        let device = hub.create_device("limited").await;
        let response = device.post(&hub.owner).body(vec![0; 5000]).send().await;
        assert_eq!(response.unwrap().status(), status, "{}", hub.name);
        let events = hub.owner.events(device.partition, 0).await.unwrap();
        assert_eq!(
            events.iter().find_map(|event| event.property("hubName")),
            announced_by
        );
    }
}

/// Waits until every listener's certificate for this SNI name is valid for it, or none is.
async fn until_covered(name: &'static str, expected: bool) {
    let is_covered = |address: SocketAddr| {
        let mut tls = ClientConnection::new(CLUSTER.tls(), name.try_into().unwrap()).unwrap();
        tls.complete_io(&mut TcpStream::connect(address).unwrap())
            .is_ok()
    };
    for node in &CLUSTER.file().nodes {
        for address in [
            node.mqtt_address(),
            node.amqp_address(),
            node.https_address(),
        ] {
            let settled = async || {
                (is_covered(address) == expected)
                    .then_some(())
                    .ok_or(address)
            };
            until(name, WAIT_TIMEOUT, settled).await.unwrap();
        }
    }
}

#[tokio::test]
async fn a_client_that_dials_a_hub_by_name_sees_its_certificate() {
    CLUSTER.roost("pki issue server --pki . --dns second.test --days 10 --out second");
    let set = "hub certificate set second/server.pem --hub second.test --key";
    CLUSTER.assert_refused(&format!("{set} server-key.pem"), "key");
    until_covered(SECOND, false).await;

    CLUSTER.roost(&format!("{set} second/server-key.pem"));
    until_covered(SECOND, true).await;
    until_covered(FIRST, true).await;
    let shown = CLUSTER.roost("hub certificate show --hub second.test");
    assert!(
        shown.starts_with("names        second.test\nvalid until"),
        "{shown}"
    );
    CLUSTER.assert_refused("hub certificate show", "no certificate of its own");
    let status = CLUSTER.roost("cluster status --wait 1m");
    assert!(
        status.contains("the certificate of hub second.test expires in"),
        "{status}"
    );
    assert_eq!(status.matches("expires").count(), 1, "{status}");
    let gauge = "roost_hub_certificate_not_after_seconds{hub=\"second.test\"} ";
    assert!(CLUSTER.metrics().await.contains(gauge));

    CLUSTER.roost("hub certificate remove --hub second.test");
    until_covered(SECOND, false).await;
    assert!(CLUSTER.metrics().await.contains(&format!("{gauge}0\n")));
}
