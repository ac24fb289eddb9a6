//! The number of device actors follows the devices' activity, not the size of the fleet.

use std::time::Duration;

use futures::StreamExt as _;
use reqwest::Method;
use roost_harness::amqp::Peer;
use roost_harness::{Timeout, until};
use serde_json::{Value, json};

use crate::amqp::gateway::{attach_all, bulk, send_all};
use crate::fixture::TestCluster;

/// The limit on the idle actors of a partition.
const LIMIT: usize = 1024;
const STARTED: &str = "roost_device_actors_started_total";

#[tokio::test]
async fn connects_start_no_actors_and_twin_patches_stay_within_the_limit() {
    let hub = TestCluster::start("device-actors", 1, &[("SESSIONS__PASSIVATE_AFTER", "1h")]).await;
    let throttled = hub.device("throttled").await;
    let host = throttled.credential.host.to_string();
    let owner = hub.owner();
    let limit = LIMIT * usize::from(owner.partition_count().await.unwrap());
    let names = Vec::from_iter((0..limit + limit / 4).map(|number| format!("d{number}")));
    let started = hub.metric(STARTED).await;

    // Bulk calls, connects and telemetry.
    bulk(&owner, &names, "create").await;
    let (address, tls) = (hub.node(1).amqp_address(), hub.trust().config());
    let mut gateway = Peer::open(address, tls, Duration::from_secs(60)).unwrap();
    attach_all(&mut gateway, &host, &names[..100]);
    send_all(&mut gateway, &names[..100]);
    assert_eq!(hub.metric(STARTED).await, started);

    // One device uses up its rate limit for the next 500 seconds.
    let rate = json!({ "throttle": { "device_telemetry_per_second": 1 } });
    hub.call(Method::PATCH, "/admin/hub", Some(&rate)).await;
    let batch = Value::from(vec![json!({ "body": "eA==" }); 500]).to_string();
    let post_batch = async || {
        let request = throttled.post(&owner).body(batch.clone());
        let request = request.header("Content-Type", "application/vnd.microsoft.iothub.json");
        request.send().await.unwrap().status().as_u16()
    };
    let limited = until("the rate limit", Timeout::seconds(30), async || {
        let status = post_batch().await;
        (status == 429).then_some(()).ok_or(status)
    });
    limited.await.unwrap();
    let started = hub.metric(STARTED).await;

    // A patch for each device.
    let patch = |name: &String| {
        let (owner, path) = (owner.clone(), format!("/twins/{name}"));
        let body = json!({ "tags": { "name": name } });
        async move { owner.call::<Value>(Method::PATCH, &path, Some(&body)).await }
    };
    let patches = futures::stream::iter(names.iter().map(patch)).buffer_unordered(32);
    patches.for_each(async |twin| drop(twin.unwrap())).await;
    assert_eq!(hub.metric(STARTED).await, started + names.len() as f64);
    let within_limit = until("the gauge of actors", Timeout::seconds(30), async || {
        let running = hub.metric("roost_device_actors").await as usize;
        (limit / 4..=limit)
            .contains(&running)
            .then_some(())
            .ok_or(running)
    });
    within_limit.await.unwrap();

    // The first device's actor was stopped. A new one finds the twin and the session.
    let twin = hub.call(Method::GET, "/twins/d0", None).await;
    assert_eq!(twin["tags"]["name"], "d0");
    assert_eq!(twin["connectionState"], "Connected");
    let restarted = started + names.len() as f64 + 1.0;
    assert_eq!(hub.metric(STARTED).await, restarted);

    // The throttled device has kept its actor, and with it its rate limiter.
    assert_eq!(post_batch().await, 429);
}
