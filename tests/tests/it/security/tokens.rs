//! Tokens that are limited to one endpoint of a device, and tokens from slow clocks.

use std::time::Duration;

use reqwest::Method;
use roost_amqp::codec::Role;
use roost_harness::amqp::frames;
use roost_harness::{from_now, now};
use roost_model::{Timestamp, encode_resource, sign};
use serde_json::json;

use crate::fixture::{
    Connect, NOT_AUTHORIZED, RawAmqp, TELEMETRY, TestCluster, TestDevice, connack, node, owner,
    send_telemetry, telemetry_address,
};

const HOUR: Duration = Duration::from_secs(3600);

fn token(device: &TestDevice, endpoint: &str, expiry: Timestamp) -> String {
    let credential = &device.credential;
    let resource = encode_resource(&credential.host, &["devices", device.id.as_str(), endpoint]);
    sign(&resource, &credential.key, expiry, None)
}

#[tokio::test]
async fn a_token_for_an_endpoint_authorizes_no_other_route_and_no_mqtt_session() {
    let device = TestDevice::create("endpoint-https").await;
    let hub = owner(0);
    for (endpoint, method, path, status) in [
        ("files", Method::POST, "files", 200),
        ("files/notifications", Method::POST, "files", 401),
        ("messages/events", Method::POST, "messages/events", 204),
        ("messages", Method::GET, "messages/deviceBound", 204),
        ("messages/events", Method::GET, "messages/devicebound", 401),
        ("files", Method::GET, "modules", 401),
    ] {
        let mut request = hub.request(method.clone(), &format!("/devices/endpoint-https/{path}"));
        if method == Method::POST && status != 401 {
            request = request.json(&json!({ "blobName": "a" }));
        }
        let request = request.header("Authorization", token(&device, endpoint, from_now(HOUR)));
        assert_eq!(
            request.send().await.unwrap().status(),
            status,
            "{endpoint} for {path}"
        );
    }
    let connect = Connect {
        password: Some(token(&device, "messages", from_now(HOUR))),
        ..device.connect_packet()
    };
    assert_eq!(connack(&connect), Some(NOT_AUTHORIZED));
}

#[tokio::test]
async fn each_amqp_link_needs_a_token_that_covers_its_address() {
    let device = TestDevice::create("endpoint-amqp").await;
    let mut peer = RawAmqp::open(node(0));
    let for_events = token(&device, "messages/events", from_now(HOUR));
    assert_eq!(peer.put_token(&for_events).unwrap(), 200);
    peer.attached(&frames::attach(
        TELEMETRY,
        Role::Sender,
        &telemetry_address(&device),
    ))
    .unwrap();
    send_telemetry(&mut peer, b"x");

    let twin = |handle| frames::attach(handle, Role::Sender, "/devices/endpoint-amqp/twin");
    let refused = peer.attach(&twin(10)).unwrap().unwrap_err();
    assert_eq!(refused.condition, "amqp:unauthorized-access");
    let of_policy = owner(0).token(&["devices", "endpoint-amqp", "twin"], from_now(HOUR));
    assert_eq!(peer.put_token(&of_policy).unwrap(), 401, "another key");
    let for_twin = token(&device, "twin", from_now(HOUR));
    assert_eq!(peer.put_token(&for_twin).unwrap(), 200);
    peer.attached(&twin(11)).unwrap();
}

#[tokio::test]
async fn an_expired_token_is_accepted_within_the_clock_skew() {
    let hub = TestCluster::start("clock-skew", 1, &[]).await;
    let device = hub.device("slow").await;
    let client = hub.owner();
    let expiry = now().saturating_sub(HOUR / 60);
    let requests = [
        (
            "/devices/slow/messages/devicebound",
            token(&device, "", expiry),
        ),
        ("/devices/slow", client.token(&[], expiry)),
    ];
    for (skew, is_accepted) in [(0, false), (3600, true)] {
        let settings = json!({ "access": { "token_clock_skew_seconds": skew } });
        hub.call(Method::PATCH, "/admin/hub", Some(&settings)).await;
        for (path, token) in &requests {
            let response = client
                .request(Method::GET, path)
                .header("Authorization", token)
                .send()
                .await
                .unwrap();
            assert_eq!(response.status().is_success(), is_accepted, "{path}");
            let body = response.text().await.unwrap();
            assert!(
                is_accepted || body.contains("access.token_clock_skew_seconds"),
                "{body}"
            );
        }
    }
}
