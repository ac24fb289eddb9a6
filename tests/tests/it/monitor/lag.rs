//! Consumer lag by route, command and metric.

use reqwest::Method;
use roost_harness::until;
use serde_json::{Value, json};

use super::events::EventStream;
use super::{get, get_when, policy, roost, send};
use crate::fixture::{TestCluster, TestDevice, WAIT_TIMEOUT};
use crate::sdk::python;

/// Polls a group's lag in the first partition that reports one, until it has this basis and unread event count.
async fn lag(hub: &TestCluster, group: &str, basis: &str, events: u64) -> Value {
    let first = |all: &Value| all["consumerGroups"][0]["partitions"][0].clone();
    let is_expected = |all: &Value| first(all)["basis"] == basis && first(all)["events"] == events;
    let path = format!("/messages/events/lag?consumerGroup={group}");
    first(&get_when(&hub.owner(), &path, is_expected).await)
}

async fn until_metric(hub: &TestCluster, series: &str, expected: f64) {
    let found = until(series, WAIT_TIMEOUT, async || {
        match hub.metric(series).await {
            value if value == expected => Ok(()),
            value => Err(value),
        }
    });
    found.await.unwrap();
}

#[tokio::test]
async fn lag_follows_checkpoints_and_live_readers() {
    let hub = TestCluster::start("monitor-lag", 1, &[]).await;
    let owner = hub.owner();
    let lamp = hub.device("lamp").await;
    for group in ["billing", "live"] {
        let path = format!("/messages/events/consumerGroups/{group}");
        hub.call(Method::PUT, &path, Some(&json!({}))).await;
    }
    for _ in 0..5 {
        send(&owner, &lamp, "x").await;
    }
    let unknown = json!({"name": "$Default", "events": null, "ageSeconds": null, "partitions": []});
    assert_eq!(
        get(&owner, "/messages/events/lag").await["consumerGroups"][0],
        unknown
    );

    println!("a checkpoint");
    let partition = lamp.partition;
    let checkpoint =
        format!("/messages/events/consumerGroups/billing/partitions/{partition}/checkpoint");
    hub.call(
        Method::PUT,
        &checkpoint,
        Some(&json!({"sequenceNumber": 1})),
    )
    .await;
    let series = r#"roost_consumer_lag_events{group="billing"}"#;
    until_metric(&hub, series, 3.0).await;
    let billing_lag = lag(&hub, "BILLING", "checkpoint", 3).await;
    assert_eq!(
        (
            &billing_lag["partition"],
            &billing_lag["nextSequenceNumber"]
        ),
        (&json!(partition), &json!(2))
    );
    assert!(
        billing_lag["ageSeconds"].as_f64().unwrap() > 0.0,
        "{billing_lag}"
    );
    let printed = roost(&hub, "lag").await;
    let row = printed
        .lines()
        .find(|row| row.starts_with("billing"))
        .unwrap();
    let row: Vec<_> = row.split_whitespace().collect();
    assert_eq!((row[1], row[4]), ("3", "checkpoint"), "{printed}");
    hub.call(
        Method::PUT,
        &checkpoint,
        Some(&json!({"sequenceNumber": 4})),
    )
    .await;
    assert_eq!(
        lag(&hub, "billing", "checkpoint", 0).await["ageSeconds"],
        0.0
    );

    println!("a live reader, and one that has left");
    let path = format!("/messages/events/partitions/{partition}?consumerGroup=live&from=earliest");
    let request = hub
        .request(Method::GET, &path)
        .header("Accept", "text/event-stream");
    let reader = request.send().await.unwrap();
    assert_eq!(lag(&hub, "live", "reader", 0).await["readers"], 1);
    drop(reader);
    // The node notices that a reader is gone when it writes to it.
    let departed = until("the departure", WAIT_TIMEOUT, async || {
        send(&owner, &lamp, "x").await;
        let all = get(&owner, "/messages/events/lag?consumerGroup=live").await;
        let lag = &all["consumerGroups"][0]["partitions"][0];
        if lag["basis"] == "departed" && lag["events"] != 0 {
            Ok(())
        } else {
            Err(lag.to_string())
        }
    });
    departed.await.unwrap();

    println!("a viewer is no consumer, and a deleted group has no lag");
    let _viewer = EventStream::open(&owner, "/messages/events/merged", None).await;
    assert_eq!(
        get(&owner, "/messages/events/lag").await["consumerGroups"][0],
        unknown
    );
    let deleted = hub.request(Method::DELETE, "/messages/events/consumerGroups/billing");
    assert!(deleted.send().await.unwrap().status().is_success());
    until_metric(&hub, series, 0.0).await;

    an_event_hubs_client_has_a_position(&hub, &lamp).await;
}

async fn an_event_hubs_client_has_a_position(hub: &TestCluster, lamp: &TestDevice) {
    let service = policy(hub, "backend", "ServiceConnect").await;
    let (_, key) = service.split_once(';').unwrap();
    let address = hub.node(1).address;
    let entity = lamp.credential.host.event_stream();
    let events = format!("Endpoint=sb://{address}/;{key};EntityPath={entity}");
    let ca = hub.folder().join("ca.pem");
    let arguments = [
        "--events",
        &events,
        "--ca",
        ca.to_str().unwrap(),
        "--count",
        "1",
    ];
    python::run_with(&ca, "reader.py", &arguments.map(str::to_owned))
        .await
        .unwrap();
    let has_read = |all: &Value| {
        let mut partitions = all["consumerGroups"][0]["partitions"]
            .as_array()
            .unwrap()
            .iter();
        partitions.any(|lag| lag["basis"] == "departed" && lag["nextSequenceNumber"] != 0)
    };
    get_when(&hub.owner(), "/messages/events/lag", has_read).await;

    println!("the overview ignores a departed reader of $Default, but not that of another group");
    let is_ignored = |now: &Value| {
        let groups = &now["consumerGroups"];
        groups[0]["events"].is_null() && groups[1]["events"].as_u64() > Some(0)
    };
    get_when(&hub.owner(), "/admin/overview", is_ignored).await;
}
