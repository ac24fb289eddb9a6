//! Fields that a caller adds to a body: IoT Hub's routes ignore them.

use reqwest::Method;
use serde_json::{Value, json};

use crate::fixture::{TestDevice, owner};

const BATCH: &str = "application/vnd.microsoft.iothub.json";

async fn call(method: Method, path: &str, body: Value) -> (u16, Value) {
    let request = owner(0).authorized(method, path).json(&body);
    let response = request.send().await.unwrap();
    (response.status().as_u16(), response.json().await.unwrap())
}

#[tokio::test]
async fn every_route_of_iot_hub_ignores_unknown_fields() {
    let pump = json!({"location": "hall 4", "Statuss": "disabled", "capabilities": {"pump": true}});
    let (status, created) = call(Method::PUT, "/devices/unknown-pump", pump).await;
    assert_eq!((status, &created["status"]), (200, &json!("enabled")));
    let module = json!({"managedBy": "me", "authentication": {"type": "sas", "own": 1}});
    let (status, created) = call(Method::PUT, "/devices/unknown-pump/modules/m", module).await;
    assert_eq!((status, &created["managedBy"]), (201, &json!("me")));

    for path in ["/twins/unknown-pump", "/twins/unknown-pump/modules/m"] {
        let patch = json!({"tag": {"x": 1}, "tags": {"y": 2}, "properties": {"wanted": {}}});
        let (status, twin) = call(Method::PATCH, path, patch).await;
        assert_eq!((status, &twin["tags"]), (200, &json!({"y": 2})));
    }
    let method = json!({"methodName": "m", "playload": 1});
    let (status, offline) = call(Method::POST, "/twins/unknown-pump/methods", method).await;
    assert_eq!(status, 404, "{offline}");
    let keys = json!({"policyKey": "swap", "why": "", "devices": [{"id": "unknown-pump", "n": 1}]});
    let (status, swapped) = call(Method::POST, "/devices/keys/regenerate", keys).await;
    assert_eq!(status, 200, "{swapped}");
    let query = json!({"query": "SELECT * FROM devices WHERE deviceId = 'unknown-pump'", "n": 1});
    let (status, rows) = call(Method::POST, "/devices/query", query).await;
    assert_eq!(
        (status, &rows[0]["deviceId"]),
        (200, &json!("unknown-pump"))
    );
}

#[tokio::test]
async fn a_batch_of_a_device_may_have_unknown_fields_and_one_for_a_device_may_not() {
    let device = TestDevice::create("unknown-batch").await;
    let batch = json!([{"body": "aGk=", "property": {}}]).to_string();
    let request = device.post(&owner(0)).header("Content-Type", BATCH);
    assert_eq!(
        request.body(batch.clone()).send().await.unwrap().status(),
        204
    );

    let request = owner(0).authorized(Method::POST, "/devices/unknown-batch/messages/devicebound");
    let response = request
        .header("Content-Type", BATCH)
        .body(batch)
        .send()
        .await;
    let body = response.unwrap().text().await.unwrap();
    assert!(body.contains("did you mean `properties`"), "{body}");
}
