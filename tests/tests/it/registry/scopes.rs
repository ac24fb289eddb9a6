use reqwest::Method;
use serde_json::{Value, json};

use super::{fetch_json, json_request};
use crate::fixture::owner;
use crate::http::expect;

async fn put(index: usize, id: &str, body: Value, update: bool) -> (u16, Value) {
    let mut request = json_request(index, Method::PUT, &format!("/devices/{id}"), &body);
    if update {
        request = request.header("If-Match", "*");
    }
    fetch_json(request).await
}

fn edge() -> Value {
    json!({"capabilities": {"iotEdge": true}})
}

#[tokio::test]
async fn an_edge_device_has_a_scope_and_the_modules_of_its_runtime() {
    let (status, created) = put(0, "scopes-edge", edge(), false).await;
    assert_eq!(status, 200);
    let scope = created["deviceScope"].as_str().unwrap();
    assert!(
        scope.starts_with("ms-azure-iot-edge://scopes-edge-"),
        "{scope}"
    );
    let modules: Vec<Value> = owner(1)
        .call(Method::GET, "/devices/scopes-edge/modules", None)
        .await
        .unwrap();
    let names: Vec<&str> = modules
        .iter()
        .map(|m| m["moduleId"].as_str().unwrap())
        .collect();
    assert_eq!(names, ["$edgeAgent", "$edgeHub"]);
    assert_eq!(modules[0]["managedBy"], "iotEdge");

    let mut other = edge();
    other["deviceScope"] = json!("ms-azure-iot-edge://scopes-edge-1");
    let (status, error) = put(1, "scopes-edge", other, true).await;
    assert_eq!((status, &error["errorCode"]), (400, &json!(400_028)));
    let (status, again) = put(2, "scopes-edge", edge(), true).await;
    assert_eq!((status, &again["deviceScope"]), (200, &json!(scope)));
}

#[tokio::test]
async fn a_parent_must_be_an_edge_device_of_the_hub() {
    let (_, parent) = put(0, "scopes-parent", edge(), false).await;
    let scope = parent["deviceScope"].clone();
    let (status, leaf) = put(1, "scopes-leaf", json!({"deviceScope": scope}), false).await;
    assert_eq!(status, 200, "{leaf}");
    assert_eq!(leaf["parentScopes"], json!([scope]));

    assert_eq!(put(0, "scopes-plain", json!({}), false).await.0, 200);
    for wrong in [
        "ms-azure-iot-edge://scopes-parent-1",
        "ms-azure-iot-edge://scopes-nobody-1",
        "ms-azure-iot-edge://scopes-plain-1",
        "ms-azure-iot-edge://scopes-parent",
    ] {
        let body = json!({ "deviceScope": wrong });
        let request =
            json_request(2, Method::PUT, "/devices/scopes-leaf", &body).header("If-Match", "*");
        expect(wrong, request, 400, "InvalidDeviceScope", 400_028).await;
        let operation = json!([{"id": "scopes-leaf-2", "deviceScope": wrong}]);
        let (_, result) = fetch_json(json_request(0, Method::POST, "/devices", &operation)).await;
        assert_eq!(
            result["errors"][0]["errorCode"], "ArgumentInvalid",
            "{wrong}"
        );
    }
    // Deleting the parent leaves the child unchanged, and its other fields can still be updated.
    let delete = owner(1).authorized(Method::DELETE, "/devices/scopes-parent");
    assert_eq!(delete.send().await.unwrap().status(), 204);
    let same = json!({"deviceScope": scope, "statusReason": "orphan"});
    assert_eq!(put(2, "scopes-leaf", same, true).await.0, 200);
    let (_, free) = put(0, "scopes-leaf", json!({"deviceScope": ""}), true).await;
    assert_eq!(
        (&free["deviceScope"], &free["parentScopes"]),
        (&Value::Null, &json!([]))
    );
}

#[tokio::test]
async fn free_text_is_refused_only_where_it_would_replace_a_parent() {
    let (_, parent) = put(0, "scopes-hall-parent", edge(), false).await;
    let scope = |text: &str| json!({"deviceScope": text});
    let child = scope(parent["deviceScope"].as_str().unwrap());
    assert_eq!(put(0, "scopes-hall-child", child, false).await.0, 200);
    let (status, refusal) = put(1, "scopes-hall-child", scope("hall-4"), true).await;
    assert_eq!(status, 400, "{refusal}");
    assert!(refusal.to_string().contains("parent scopes-hall-parent"));
    let operations =
        json!([{"id": "scopes-hall-child", "importMode": "update", "deviceScope": "hall-4"}]);
    let (status, _) = fetch_json(json_request(0, Method::POST, "/devices", &operations)).await;
    assert_eq!(status, 400);

    for (id, text, is_update) in [
        ("scopes-hall-new", "hall-4", false),
        ("scopes-hall-new", "hall-5", true),
        ("scopes-hall-child", "", true),
        ("scopes-hall-child", "hall-4", true),
    ] {
        assert_eq!(
            put(2, id, scope(text), is_update).await.0,
            200,
            "{id} {text}"
        );
    }
}

#[tokio::test]
async fn edge_devices_nest_without_cycles() {
    let (_, upper) = put(0, "scopes-upper", edge(), false).await;
    let mut below = edge();
    below["parentScopes"] = json!([upper["deviceScope"]]);
    let (status, lower) = put(1, "scopes-lower", below, false).await;
    assert_eq!(status, 200, "{lower}");
    let mut circle = edge();
    circle["parentScopes"] = json!([lower["deviceScope"]]);
    let (status, error) = put(2, "scopes-upper", circle, true).await;
    assert_eq!((status, &error["errorCode"]), (400, &json!(400_028)));
    let mut two = edge();
    two["parentScopes"] = json!([upper["deviceScope"], lower["deviceScope"]]);
    let (status, error) = put(0, "scopes-two", two, false).await;
    assert_eq!((status, &error["errorCode"]), (400, &json!(400_028)));
}

#[tokio::test]
async fn the_scope_of_a_leaf_may_be_free_text() {
    let (status, created) = put(0, "scopes-text", json!({"deviceScope": "hall-4"}), false).await;
    assert_eq!(
        (status, &created["parentScopes"]),
        (200, &json!(["hall-4"]))
    );
}
