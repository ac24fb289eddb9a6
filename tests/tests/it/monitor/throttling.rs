//! Rate limits and quotas, as devices, back ends and their SDKs meet them.
//!
//! The limits are so low that any machine exceeds them, and only upper bounds on accepted requests are checked.

use std::time::Instant;

use futures::future::join_all;
use reqwest::{Method, Response};
use roost_harness::{ServiceClient, until};
use serde_json::{Value, json};

use super::{
    attach, client_with, column, connection_string_in, get, get_when, policy, post, roost, send,
};
use crate::fixture::{TestCluster, TestDevice, WAIT_TIMEOUT};
use crate::sdk::{node_js, python};

/// CONNACK 3 (MQTT 3.1.1, 3.2.2.3), after which SDKs try again.
const UNAVAILABLE: u8 = 3;

/// Posts ten messages at a time until one is refused, and returns the error code.
async fn flood(client: &ServiceClient, device: &TestDevice) -> u64 {
    let refused = until("a refusal", WAIT_TIMEOUT, async || {
        let responses = join_all((0..10).map(|_| post(client, device, "x"))).await;
        responses
            .into_iter()
            .find(|response| response.status() != 204)
            .ok_or("all passed")
    });
    error_code(refused.await.unwrap()).await
}

async fn error_code(response: Response) -> u64 {
    assert!(response.status() != 429 || response.headers().contains_key("retry-after"));
    response.json::<Value>().await.unwrap()["errorCode"]
        .as_u64()
        .unwrap()
}

/// Waits until the nodes have applied a configured limit.
async fn until_limited(hub: &TestCluster, setting: &str, limit: u64) {
    let path = "/admin/overview";
    let is_applied = |now: &Value| {
        let throttles = now["throttles"].as_array().unwrap();
        throttles
            .iter()
            .any(|one| one["class"] == setting && one["limit"] == limit)
    };
    get_when(&hub.owner(), path, is_applied).await;
}

#[tokio::test]
async fn a_device_above_its_rate_is_slowed_and_its_sdk_continues() {
    let hub = TestCluster::start("throttle-sdks", 1, &[]).await;
    let lamp = hub.device("lamp").await;
    let press = hub.device("press").await;
    let address = hub.node(1).address.to_string();
    let at_node = |text: String| text.replace(lamp.credential.host.as_str(), &address);
    let backend = at_node(policy(&hub, "backend", "RegistryRead").await);
    roost(
        &hub,
        "hub set throttle.device_telemetry_per_second=2 throttle.device_twins_per_second=1",
    )
    .await;

    println!("HTTPS refuses the device that floods, and no other");
    assert_eq!(flood(&hub.owner(), &lamp).await, 429_005);
    send(&hub.owner(), &press, "x").await;
    let named = get(&hub.owner(), "/admin/events?text=429005&last=100").await;
    let named = column(&named["operations"], "deviceId");
    assert!(
        !named.is_empty() && named.iter().all(|device| device == "lamp"),
        "{named:?}"
    );

    println!("MQTT delays it, and keeps its connection");
    let ca = hub.folder().join("ca.pem");
    let device = at_node(press.credential.connection_string());
    let arguments = ["--device", &device, "--ca", ca.to_str().unwrap()].map(str::to_owned);
    python::run_with(&ca, "throttling.py", &arguments)
        .await
        .unwrap();
    let connection = get(&hub.owner(), "/devices/press/connection").await;
    assert_eq!(connection["history"].as_array().unwrap().len(), 1);

    println!("AMQP and the service SDK get the error after which they try again");
    roost(&hub, "hub set throttle.registry_per_second=1").await;
    until_limited(&hub, "registry_per_second", 1).await;
    let arguments = [("device", device.as_str()), ("owner", &backend)];
    node_js::run_with(&ca, "throttling.js", &arguments)
        .await
        .unwrap();
    let stored = get(
        &hub.owner(),
        "/messages/events/merged?from=earliest&text=retried",
    )
    .await;
    assert_eq!(stored["events"].as_array().unwrap().len(), 4);
}

#[tokio::test]
async fn a_throttled_import_reports_progress_and_stops_with_its_client() {
    let hub = TestCluster::start("throttle-import", 1, &[]).await;
    roost(&hub, "hub set throttle.registry_per_second=1").await;
    until_limited(&hub, "registry_per_second", 1).await;
    let lines =
        Vec::from_iter((0..200).map(|number| json!({"id": format!("d{number}")}).to_string()));
    let request = hub
        .owner()
        .authorized(Method::POST, "/admin/import")
        .header("roost-stop-on-disconnect", "true");
    let mut response = request.body(lines.join("\n")).send().await.unwrap();
    let mut received = Vec::new();
    loop {
        received.extend_from_slice(&response.chunk().await.unwrap().unwrap());
        let reports = serde_json::Deserializer::from_slice(&received).into_iter::<Value>();
        if reports
            .map_while(Result::ok)
            .any(|report| report["line"].as_u64() > Some(0))
        {
            break;
        }
    }
    drop(response);

    let imported = until("the end of the import", WAIT_TIMEOUT, async || {
        let count = hub
            .metric(r#"roost_http_imported_lines_total{outcome="succeeded"}"#)
            .await;
        if count > 0.0 {
            Ok(count)
        } else {
            Err("it still runs")
        }
    });
    assert!(imported.await.unwrap() < 199.0);
}

#[tokio::test]
async fn a_hubs_limits_hold_over_all_its_nodes() {
    let hub = TestCluster::start("throttle-hub", 3, &[]).await;
    let lamp = hub.device("lamp").await;
    let press = hub.device("press").await;
    let owners = [1, 2, 3].map(|node| hub.owner_at(node));

    println!("counting refuses nothing");
    roost(
        &hub,
        "hub set throttle.mode=count throttle.telemetry_per_second=3",
    )
    .await;
    let counted = until("a count", WAIT_TIMEOUT, async || {
        join_all((0..10).map(|_| send(&owners[0], &lamp, "x"))).await;
        let counted = hub.metric(r#"roost_throttled_total{mode="count"}"#).await;
        if counted > 0.0 {
            Ok(())
        } else {
            Err("nothing is counted")
        }
    });
    counted.await.unwrap();

    println!("three nodes together stay within the limit");
    roost(&hub, "hub set throttle.mode=enforce").await;
    // HTTPS is throttled at the partition's leader, so the devices are spread over the partitions.
    let mut sensors = Vec::new();
    for number in 0..12 {
        let sensor = hub.device(&format!("sensor-{number}")).await;
        assert_eq!(flood(&owners[0], &sensor).await, 429_001);
        sensors.push(sensor);
    }
    let started = Instant::now();
    let mut passed = 0;
    while started.elapsed().as_secs() < 4 || passed == 0 {
        let posts = owners
            .iter()
            .cycle()
            .zip(&sensors)
            .map(|(owner, sensor)| post(owner, sensor, "x"));
        passed += join_all(posts)
            .await
            .iter()
            .filter(|response| response.status() == 204)
            .count();
    }
    // A per-node limit would allow 9 per second. The constant allows for the buckets' initial tokens.
    let allowed = 5.0 * started.elapsed().as_secs_f64() + 9.0;
    assert!(passed as f64 <= allowed, "{passed} of at most {allowed}");

    println!("connections are counted over all nodes");
    let _first = attach(&hub, 1, &lamp);
    roost(
        &hub,
        "hub set throttle.telemetry_per_second=0 throttle.max_connections=1",
    )
    .await;
    let refused = until("CONNACK 3", WAIT_TIMEOUT, async || {
        match hub.connack(2, &press).1 {
            Some(UNAVAILABLE) => Ok(()),
            code => Err(format!("{code:?}")),
        }
    });
    refused.await.unwrap();
    println!("a device at that limit may replace its own connection");
    attach(&hub, 1, &lamp);

    println!("a day's quota is used up at one node for all");
    roost(
        &hub,
        "hub set throttle.max_connections=0 throttle.daily_messages=15",
    )
    .await;
    assert_eq!(flood(&owners[0], &lamp).await, 403_002);
    assert_eq!(flood(&owners[2], &press).await, 403_002);
}

#[tokio::test]
async fn an_owner_cannot_raise_or_switch_off_the_operators_ceiling() {
    let hub = TestCluster::start("throttle-ceiling", 1, &[]).await;
    let lamp = hub.device("lamp").await;
    let key = roost(&hub, "cluster key").await;
    let operator = hub
        .operator(1)
        .with_connection_string(connection_string_in(&key));
    let created = operator
        .run(&["hub", "create", "second.test", "--partitions", "1"])
        .await
        .unwrap();
    let ceiling = [
        "hub",
        "ceiling",
        lamp.credential.host.as_str(),
        "throttle.telemetry_per_second=2",
    ];
    operator.run(&ceiling).await.unwrap();

    assert!(hub.operator(1).run(&ceiling).await.is_err());
    let raised = hub
        .operator(1)
        .run(&["hub", "set", "throttle.telemetry_per_second=1000"])
        .await;
    assert!(format!("{:#}", raised.unwrap_err()).contains("ceiling"));
    roost(&hub, "hub set throttle.mode=count").await;
    until_limited(&hub, "telemetry_per_second", 2).await;
    assert_eq!(flood(&hub.owner(), &lamp).await, 429_001);

    println!("a batch that does not fit into the day's quota is refused as a whole");
    roost(
        &hub,
        "hub set throttle.mode=enforce throttle.daily_messages=100",
    )
    .await;
    let batch = lamp
        .post(&hub.owner())
        .header("Content-Type", "application/vnd.microsoft.iothub.json")
        .body(json!(vec![json!({"body": "eA=="}); 101]).to_string());
    let refused = until("the quota", WAIT_TIMEOUT, async || {
        match error_code(batch.try_clone().unwrap().send().await.unwrap()).await {
            403_002 => Ok(()),
            code => Err(code.to_string()),
        }
    });
    refused.await.unwrap();

    println!("another hub is not limited");
    let second = client_with(&hub, connection_string_in(&created));
    let pump = second
        .create_device(&"pump".parse().unwrap())
        .await
        .unwrap();
    let posts = (0..20).map(|_| {
        let request = second.request(Method::POST, "/devices/pump/messages/events");
        request
            .header("Authorization", pump.token())
            .body("x")
            .send()
    });
    for response in join_all(posts).await {
        assert_eq!(response.unwrap().status(), 204);
    }
}
