//! Clients that address an unknown hub.

use reqwest::Method;
use roost_harness::until;
use roost_model::ErrorCode;

use crate::fixture::{
    Connect, NOT_AUTHORIZED, Snapshot, TestDevice, WAIT_TIMEOUT, cluster, mqtt_connect, node,
    owner, refused,
};

#[tokio::test]
async fn a_device_that_names_an_unknown_hub_gets_hub_not_found() {
    let device = TestDevice::create("errors-hub").await;
    let before = Snapshot::of(&device).await;
    let code = ErrorCode::IotHubNotFound;
    let path = "/devices/errors-hub/messages/events";
    let post = owner(1).request(Method::POST, path);
    let post = post.header("Authorization", device.credential.token());
    let post = post.header("Host", "elsewhere.example.com").body("x");
    refused("over HTTPS", post, code).await;

    // MQTT carries only a return code. The details are in the log.
    let packet = device.connect_packet();
    let host = device.credential.host.as_str();
    let username = packet.username.as_ref().unwrap();
    let connect = Connect {
        username: Some(username.replace(host, "elsewhere.example.com")),
        ..packet
    };
    assert_eq!(mqtt_connect(node(1), &connect).1, Some(NOT_AUTHORIZED));
    let logged = until("a line in the log", WAIT_TIMEOUT, async || {
        let log = cluster().node_log(node(1).id);
        let logged = log.lines().any(|line| {
            line.contains("errors-hub")
                && line.contains("no hub named")
                && line.contains("elsewhere")
        });
        if logged {
            Ok(())
        } else {
            Err("not logged yet")
        }
    });
    logged.await.unwrap();
    before.assert_unchanged().await;
}
