//! Alarms from the rule to the endpoint, and through a failover.

use anyhow::Context as _;
use reqwest::Method;
use roost_harness::{ServiceClient, until};
use roost_model::Timestamp;
use serde_json::{Value, json};

use super::{TIMEOUT, target};
use crate::fixture::{TestCluster, TestDevice, leader_of};

async fn post(device: &TestDevice, client: &ServiceClient) -> Result<(), String> {
    send(device, client, "{}").await
}

async fn send(
    device: &TestDevice,
    client: &ServiceClient,
    body: &'static str,
) -> Result<(), String> {
    let response = device.post(client).body(body).send().await;
    let response = response.and_then(reqwest::Response::error_for_status);
    response.map(drop).map_err(|error| error.to_string())
}

/// Waits for the first alarm of a list.
async fn first_alarm(client: &ServiceClient, path: &str) -> Value {
    let found = until(path, TIMEOUT, async || {
        let page: Value = client.call(Method::GET, path, None).await?;
        page["alarms"].get(0).cloned().context("the list is empty")
    });
    found.await.unwrap()
}

/// Raises an alarm on a value of the device `busy`, and acknowledges it.
async fn raise_and_acknowledge(busy: &TestDevice, client: &ServiceClient) -> Value {
    let rule = json!({"raiseWhen": "$body.t > 8"});
    let saved = client.call::<Value>(Method::PUT, "/alarms/rules/warm", Some(&rule));
    saved.await.unwrap();
    send(busy, client, r#"{"t": 9}"#).await.unwrap();
    first_alarm(client, "/alarms?rule=warm").await;
    let path = "/alarms/rules/warm/devices/busy/acknowledge";
    client.call(Method::POST, path, None).await.unwrap()
}

/// Checks that a new leader has kept `alarm`, does not raise it again, and clears it.
async fn assert_survived(alarm: &Value, busy: &TestDevice, client: &ServiceClient) {
    assert_eq!(&first_alarm(client, "/alarms?rule=warm").await, alarm);
    for body in [r#"{"t": 10}"#, r#"{"t": 4}"#] {
        until("a message", TIMEOUT, || send(busy, client, body))
            .await
            .unwrap();
    }
    let past = first_alarm(client, "/alarms/history?rule=warm").await;
    for field in ["since", "values", "acknowledgedBy", "acknowledgedTime"] {
        assert_eq!(past[field], alarm[field], "{field}");
    }
    let events = client.events(busy.partition, 0).await.unwrap();
    let of_rule = events.iter().filter(|event| {
        serde_json::from_slice::<Value>(&event.body().unwrap()).unwrap()["rule"] == "warm"
    });
    let operations = Vec::from_iter(of_rule.filter_map(|event| event.property("opType")));
    assert_eq!(operations, ["alarmRaised", "alarmCleared"]);
}

fn time(value: &Value) -> Timestamp {
    Timestamp::parse_iso(value.as_str().unwrap()).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_route_delivers_alarms_and_a_failover_raises_no_false_one() {
    let mut hub = TestCluster::start("routes-alarms", 3, &[]).await;
    let webhook = target(&hub, "webhook-batches").await;
    let mut routing = json!({});
    webhook.add_to(&mut routing, "alarms", "$body.deviceId = 'silent'")["startAt"] =
        json!("earliest");
    routing["routes"][0]["source"] = json!("DeviceAlarmEvents");
    hub.call(Method::PUT, "/admin/routing", Some(&routing))
        .await;
    let busy = hub.device("busy").await;
    let silent = hub.device("silent").await;
    post(&busy, &hub.owner()).await.unwrap();
    let identity = hub.call(Method::GET, "/devices/busy", None).await;
    assert_ne!(time(&identity["lastMessageTime"]), Timestamp::NEVER);
    assert_eq!(identity["lastMessageTime"], identity["lastActivityTime"]);
    let create = ["alarm", "rule", "create", "all", "--silent-for", "10s"];
    hub.operator(1).run(&create).await.unwrap();
    hub.operator(1).run(&create).await.unwrap_err();
    let acknowledged = raise_and_acknowledge(&busy, &hub.owner()).await;

    let leader = leader_of(&hub.owner(), busy.partition).await;
    hub.kill(leader);
    let client = hub.owner_at(leader % 3 + 1);
    let raised = until("an alarm", TIMEOUT, async || {
        post(&busy, &client).await?;
        let page = client
            .call(Method::GET, "/alarms?rule=all&device=silent", None)
            .await;
        let page: Value = page.map_err(|error| error.to_string())?;
        page["alarms"]
            .get(0)
            .cloned()
            .ok_or_else(|| page.to_string())
    });
    assert_eq!(raised.await.unwrap()["lastMessageTime"], Value::Null);

    let webhook = tokio::sync::Mutex::new(webhook);
    let delivered = until("both events at the webhook", TIMEOUT, async || {
        post(&busy, &client).await?;
        post(&silent, &client).await?;
        let arrivals = webhook.lock().await.read().await.unwrap();
        let mut operations =
            Vec::from_iter(arrivals.iter().map(|one| one.properties["opType"].clone()));
        operations.dedup();
        if operations.len() < 2 {
            Err(format!("{operations:?}"))
        } else {
            Ok(operations)
        }
    });
    assert_eq!(
        delivered.await.unwrap()[..2],
        ["alarmRaised", "alarmCleared"]
    );

    assert_survived(&acknowledged, &busy, &client).await;

    // The busy device may only have an alarm if the test itself was stalled for that long.
    let events = client.events(busy.partition, 0).await.unwrap();
    for event in events.iter().filter(|event| event.device() == "busy") {
        let body: Value = serde_json::from_slice(&event.body().unwrap()).unwrap();
        if body["rule"] == "all" && body["reason"].is_null() {
            let silence = time(&body["since"]).since(time(&body["lastMessageTime"]));
            assert!(silence.as_secs() >= 10, "{body}");
        }
    }
}
