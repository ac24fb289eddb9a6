use reqwest::Method;
use roost_harness::DeviceCredential;
use roost_model::SymmetricKey;
use serde_json::{Value, json};

use super::{fetch_json, json_request};
use crate::fixture::{ACCEPTED, TestDevice, mqtt_connect as connect, node, owner};
use crate::http::expect;

const PATH: &str = "/devices/keys/regenerate";

async fn regenerate(index: usize, which: &str, ids: &[&str]) -> (u16, Value) {
    let devices: Vec<Value> = ids.iter().map(|id| json!({ "id": id })).collect();
    let body = json!({"policyKey": which, "devices": devices});
    fetch_json(json_request(index, Method::POST, PATH, &body)).await
}

async fn keys(id: &str) -> (String, String) {
    let path = format!("/devices/{id}");
    let device: Value = owner(2).call(Method::GET, &path, None).await.unwrap();
    let key = |member: &str| {
        let key = &device["authentication"]["symmetricKey"][member];
        key.as_str().unwrap().to_owned()
    };
    (key("primaryKey"), key("secondaryKey"))
}

#[tokio::test]
async fn keys_are_regenerated_or_swapped() {
    let device = TestDevice::create("keys-forms").await;
    let id = device.id.as_str();
    let (first, second) = keys(id).await;
    let (status, result) = regenerate(0, "swap", &[id]).await;
    assert_eq!(status, 200, "{result}");
    assert_eq!(keys(id).await, (second.clone(), first.clone()));

    let (_, result) = regenerate(1, "primaryKey", &[id]).await;
    assert_eq!(result["policyKey"], "primaryKey");
    let rotated = &result["rotatedKeys"][0];
    assert_eq!(rotated["id"], id);
    assert_eq!(rotated["secondaryKey"], first.as_str());
    let (third, kept) = keys(id).await;
    assert_eq!(rotated["primaryKey"], third.as_str());
    assert!(third != second && kept == first);

    regenerate(2, "secondary", &[id]).await;
    assert_eq!(keys(id).await.0, third);
    regenerate(0, "both", &[id]).await;
    let (fourth, fifth) = keys(id).await;
    assert!(fourth != third && fifth != first);
}

#[tokio::test]
async fn a_connection_closes_only_when_its_own_key_is_replaced() {
    let device = TestDevice::create("keys-session").await;
    let id = device.id.as_str();
    // Its token is signed with the primary key.
    let mut connection = device.attach(node(0));
    for harmless in ["secondaryKey", "swap"] {
        assert_eq!(regenerate(1, harmless, &[id]).await.0, 200);
    }
    connection.subscribe(&[("devices/keys-session/messages/devicebound/#", 1)]);
    let packet = connection.receive().unwrap();
    assert!(
        packet.is_some_and(|packet| packet.first == 0x90),
        "the connection is still open"
    );
    // The key is now the secondary one.
    assert_eq!(regenerate(1, "secondaryKey", &[id]).await.0, 200);
    connection.expect_close().unwrap();

    let fresh = SymmetricKey::from_base64(&keys(id).await.1).unwrap();
    let credential = DeviceCredential {
        key: fresh,
        ..device.credential.clone()
    };
    let mut packet = device.connect_packet();
    packet.password = Some(credential.token());
    assert_eq!(connect(node(2), &packet).1, Some(ACCEPTED));
}

#[tokio::test]
async fn failures_and_successes_are_reported_separately() {
    let device = TestDevice::create("keys-partly").await;
    let id = device.id.as_str();
    let certificate = json!({"authentication": {"type": "certificateAuthority"}});
    let put = json_request(0, Method::PUT, "/devices/keys-x509", &certificate);
    assert_eq!(put.send().await.unwrap().status(), 200);

    let (status, result) = regenerate(1, "both", &[id, "keys-nobody", "keys-x509"]).await;
    assert_eq!(status, 207, "{result}");
    assert_eq!(result["rotatedKeys"].as_array().unwrap().len(), 1);
    let mut errors: Vec<&str> = result["errors"]
        .as_array()
        .unwrap()
        .iter()
        .map(|error| error["errorCode"].as_str().unwrap())
        .collect();
    errors.sort_unstable();
    assert_eq!(errors, ["DeviceNotFound", "InvalidOperation"]);
    assert_eq!(result["errorCode"], 400_036);

    let body = |which: &str, ids: &[&str]| {
        let devices: Vec<Value> = ids.iter().map(|id| json!({ "id": id })).collect();
        json!({"policyKey": which, "devices": devices})
    };
    let post = |body: &Value| json_request(0, Method::POST, PATH, body);
    let all = post(&body("both", &["keys-nobody"]));
    let name = "BulkRegenerateDeviceKeyOperationFailure";
    expect("nobody", all, 400, name, 400_036).await;
    let policy = post(&body("tertiaryKey", &[id]));
    expect("a third key", policy, 400, "InvalidPolicyKey", 400_035).await;
    // The Azure CLI lists some devices twice when renewing all keys.
    let (status, twice) = regenerate(0, "primaryKey", &[id, id]).await;
    assert_eq!(status, 200, "{twice}");
    assert_eq!(twice["rotatedKeys"].as_array().unwrap().len(), 1);
    let none = post(&body("both", &[]));
    expect("nobody named", none, 400, "ArgumentNull", 400_005).await;
    let many: Vec<String> = (0..101).map(|n| format!("keys-{n}")).collect();
    let many: Vec<&str> = many.iter().map(String::as_str).collect();
    let past = post(&body("both", &many));
    expect("101 devices", past, 400, "ArgumentInvalid", 400_004).await;
}

#[tokio::test]
async fn an_identity_without_credentials_gets_keys_on_request() {
    TestDevice::create("keys-none").await;
    let path = "/devices/keys-none/modules/idle";
    let put = json_request(
        0,
        Method::PUT,
        path,
        &json!({"authentication": {"type": "none"}}),
    );
    assert_eq!(fetch_json(put).await.0, 201);
    let empty = json!({"authentication": {"type": "sas",
        "symmetricKey": {"primaryKey": "", "secondaryKey": ""}}});
    let update = || json_request(1, Method::PUT, path, &empty).header("If-Match", "*");
    let (status, created) = fetch_json(update()).await;
    assert_eq!(status, 200, "{created}");
    let keys = &created["authentication"]["symmetricKey"];
    assert!(keys["primaryKey"].is_string() && keys["primaryKey"] != keys["secondaryKey"]);
    let (_, again) = fetch_json(update()).await;
    assert_eq!(
        again["authentication"], created["authentication"],
        "they stay"
    );
}

#[tokio::test]
async fn modules_have_keys_of_their_own() {
    TestDevice::create("keys-modules").await;
    let path = "/devices/keys-modules/modules/pump";
    let put = json_request(0, Method::PUT, path, &json!({"managedBy": "me"}));
    let (status, created) = fetch_json(put).await;
    assert_eq!((status, &created["managedBy"]), (201, &json!("me")));
    let body = json!({"policyKey": "primaryKey",
        "devices": [{"id": "keys-modules", "moduleId": "pump"}]});
    let (status, result) = fetch_json(json_request(1, Method::POST, PATH, &body)).await;
    assert_eq!(status, 200, "{result}");
    assert_eq!(result["rotatedKeys"][0]["moduleId"], "pump");
    let found: Value = owner(2).call(Method::GET, path, None).await.unwrap();
    let keys = &found["authentication"]["symmetricKey"];
    assert_eq!(keys["primaryKey"], result["rotatedKeys"][0]["primaryKey"]);
    let before = &created["authentication"]["symmetricKey"];
    assert_ne!(keys["primaryKey"], before["primaryKey"]);
    assert_eq!(keys["secondaryKey"], before["secondaryKey"]);
}

#[tokio::test]
async fn a_bulk_update_switches_a_module_from_certificates_to_keys_once() {
    TestDevice::create("keys-switch").await;
    let id = "keys-switch/modules/pump";
    let module = json!({"authentication": {"type": "certificateAuthority"}});
    assert_eq!(
        fetch_json(json_request(
            0,
            Method::PUT,
            &format!("/devices/{id}"),
            &module
        ))
        .await
        .0,
        201
    );
    let update = json!([{"id": "keys-switch", "moduleId": "pump", "importMode": "update",
        "authentication": {"type": "sas"}}]);
    assert_eq!(
        fetch_json(json_request(0, Method::POST, "/devices", &update))
            .await
            .0,
        200
    );
    let generated = keys(id).await;
    assert_eq!(
        fetch_json(json_request(0, Method::POST, "/devices", &update))
            .await
            .0,
        200
    );
    assert_eq!(keys(id).await, generated);
}
