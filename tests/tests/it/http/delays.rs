//! Requests of devices that wait for a leader or for a rate limit, as those of IoT Edge's identity service do.

use std::time::Duration;

use futures::StreamExt as _;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use reqwest::{Method, RequestBuilder};
use roost_harness::{ServiceClient, from_now, until};
use roost_model::{ErrorCode, SasToken};
use serde_json::json;

use crate::fixture::{TestCluster, TestDevice, WAIT_TIMEOUT, assert_error, refused};

const MODULES: &str = "modules?api-version=2017-11-08-preview";
const SHORT_LIFETIME: Duration = Duration::from_secs(6);

/// A request for `end` below the path of the device `gw`.
fn request(client: &ServiceClient, method: Method, end: &str, token: &str) -> RequestBuilder {
    let request = client.request(method, &format!("/devices/gw/{end}"));
    request.header("Authorization", token)
}

async fn status(request: RequestBuilder) -> u16 {
    request.send().await.unwrap().status().as_u16()
}

fn short_token(device: &TestDevice) -> String {
    device.password(&device.credential.key, SHORT_LIFETIME)
}

async fn until_expired(token: &str) {
    let token = SasToken::parse(token).unwrap();
    let expired = until("the token's expiry", WAIT_TIMEOUT, async || {
        let is_expired = token.is_expired(from_now(Duration::ZERO));
        is_expired.then_some(()).ok_or("still valid")
    });
    expired.await.unwrap();
}

#[tokio::test]
async fn without_a_quorum_the_identity_service_gets_500_and_a_valid_token_no_401() {
    let hub = TestCluster::start("http-no-quorum", 3, &[]).await;
    let device = hub.device("gw").await;
    let client = hub.owner_at(1);
    let token = device.credential.token();
    hub.pause(2);
    hub.pause(3);

    println!("only the identity service's requests for modules get 500");
    let events = "messages/events?api-version=2017-11-08-preview";
    let others = [
        request(
            &client,
            Method::GET,
            "modules?api-version=2021-04-12",
            &token,
        ),
        request(&client, Method::POST, events, &token).body("x"),
        client.authorized(Method::GET, &format!("/devices/gw/{MODULES}")),
    ];
    let listed = request(&client, Method::GET, MODULES, &token).send();
    let (listed, others) = tokio::join!(listed, join_all(others.map(status)));
    assert_error("list", listed.unwrap(), 500, "ServiceUnavailable", 503_001).await;
    assert_eq!(others, [503; 3]);

    println!("a token expires while its requests wait for a leader");
    let token = short_token(&device);
    let waiting = [
        request(&client, Method::POST, "messages/events", &token).body("x"),
        request(&client, Method::GET, "messages/devicebound", &token),
        request(&client, Method::POST, "files", &token).json(&json!({"blobName": "a"})),
        request(&client, Method::GET, "modules", &token),
    ];
    let (statuses, ()) = tokio::join!(join_all(waiting.map(status)), async {
        until_expired(&token).await;
        hub.resume(2);
        hub.resume(3);
    });
    assert!(
        statuses.iter().all(|code| [200, 204, 503].contains(code)),
        "{statuses:?}"
    );

    println!("a token that has expired before it arrives is refused");
    let refusal = until("a leader", WAIT_TIMEOUT, async || {
        let code = status(request(&client, Method::GET, MODULES, &token)).await;
        (code != 500).then_some(code).ok_or("no leader")
    });
    assert_eq!(refusal.await.unwrap(), 401);
}

#[tokio::test]
async fn a_device_waits_for_the_registry_rate_with_a_token_that_was_valid_on_arrival() {
    let hub = TestCluster::start("http-device-rate", 1, &[]).await;
    let device = hub.device("gw").await;
    let client = hub.owner();
    let limit = ["hub", "set", "throttle.registry_per_second=1"];
    hub.operator(1).run(&limit).await.unwrap();

    println!("a back end is refused");
    let throttled = until("429", WAIT_TIMEOUT, async || {
        let reads = (0..5).map(|_| status(client.authorized(Method::GET, "/devices/gw")));
        let statuses = join_all(reads).await;
        statuses.contains(&429).then_some(()).ok_or("all passed")
    });
    throttled.await.unwrap();

    println!("a device's requests are served, the last ones after their token has expired");
    let list = |token: &str| request(&client, Method::GET, MODULES, token);
    let token = short_token(&device);
    assert_eq!(
        join_all((0..9).map(|_| status(list(&token)))).await,
        [200; 9]
    );
    until_expired(&token).await;
    refused("expired", list(&token), ErrorCode::IotHubUnauthorized).await;

    println!("deleting the device refuses the requests that still wait");
    let token = device.credential.token();
    let waiting: FuturesUnordered<_> = (0..6).map(|_| status(list(&token))).collect();
    let (first, waiting) = waiting.into_future().await;
    assert_eq!(first, Some(200));
    let delete = client.authorized(Method::DELETE, "/devices/gw");
    assert_eq!(status(delete.header("If-Match", "*")).await, 204);
    let statuses: Vec<_> = waiting.collect().await;
    assert_eq!(statuses.last(), Some(&401), "{statuses:?}");
}
