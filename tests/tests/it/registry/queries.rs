//! Consistency of query results across nodes.

use reqwest::Method;
use roost_harness::until;
use serde_json::{Value, json};

use super::json_request;
use crate::fixture::{TestDevice, WAIT_TIMEOUT};

/// Runs a query and returns its rows and plan.
async fn query(index: usize, text: &str) -> (Value, String) {
    let request = json_request(
        index,
        Method::POST,
        "/devices/query",
        &json!({"query": text}),
    );
    let response = request.send().await.unwrap();
    assert_eq!(response.status(), 200);
    let plan = response.headers()["roost-query-plan"].to_str().unwrap();
    let plan = plan.to_owned();
    (response.json().await.unwrap(), plan)
}

#[tokio::test]
async fn an_index_reflects_acknowledged_writes_at_every_node() {
    let device = TestDevice::create("query-abreast").await;
    let path = format!("/twins/{}", device.id);
    let round = |n: u32| format!("SELECT deviceId FROM devices WHERE tags.round = {n}");
    until("the index", WAIT_TIMEOUT, async || {
        match query(0, &round(0)).await {
            (_, plan) if plan.contains("index") && !plan.contains("scan") => Ok(()),
            (_, plan) => Err(plan),
        }
    })
    .await
    .unwrap();
    for n in 1..=90 {
        let writer = n as usize % 3;
        let reader = n as usize / 3 % 3;
        let patch = json_request(writer, Method::PATCH, &path, &json!({"tags": {"round": n}}));
        assert_eq!(patch.send().await.unwrap().status(), 200);
        let (found, plan) = query(reader, &round(n)).await;
        assert_eq!(
            found,
            json!([{"deviceId": device.id.as_str()}]),
            "{n}: {plan}"
        );
        let (before, _) = query(reader, &round(n - 1)).await;
        assert_eq!(before, json!([]), "{n}: the old value still matches");
    }
}
