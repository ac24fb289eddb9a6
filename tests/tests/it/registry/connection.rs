use std::time::Duration;

use reqwest::Method;
use roost_harness::{DeviceCredential, until};
use roost_model::SymmetricKey;
use serde_json::{Value, json};

use super::{fetch_json, json_request};
use crate::fixture::{
    ACCEPTED, Connect, NOT_AUTHORIZED, Publish, TestDevice, WAIT_TIMEOUT, mqtt_connect as connect,
    node, owner,
};
use crate::http::expect;

async fn connection(index: usize, id: &str) -> Value {
    let path = format!("/devices/{id}/connection");
    owner(index).call(Method::GET, &path, None).await.unwrap()
}

async fn wait_for(id: &str, state: &str) -> Value {
    let found = until("the connection's state", WAIT_TIMEOUT, async || {
        let found = connection(1, id).await;
        if found["connectionState"] == state {
            Ok(found)
        } else {
            Err(format!("{found}"))
        }
    });
    found.await.unwrap()
}

#[tokio::test]
async fn a_connection_is_reported_with_its_node_and_its_disconnect() {
    let device = TestDevice::create("connection-told").await;
    let id = device.id.as_str();
    let never = connection(0, id).await;
    assert_eq!(never["connectionState"], "Disconnected");
    assert_eq!(never["connectionStateUpdatedTime"], "0001-01-01T00:00:00");
    assert_eq!(
        (&never["session"], &never["lastDisconnect"]),
        (&Value::Null, &Value::Null)
    );

    let mut raw = device.attach(node(1));
    for index in 0..3 {
        let now = connection(index, id).await;
        assert_eq!(
            now["connectionState"], "Connected",
            "at once, through any node"
        );
        assert_eq!(now["session"]["node"].as_u64(), Some(node(1).id));
        assert_eq!(now["session"]["protocol"], "mqtt");
        let how = json!({"scope": "device", "type": "sas"});
        assert_eq!(now["session"]["authentication"], how);
    }
    let before = connection(0, id).await;
    raw.send(&Publish::new(&device.topic(), "hello").bytes());
    raw.expect_ack(1).unwrap();
    let after = connection(0, id).await;
    let at = |state: &Value| state["lastActivityTime"].as_str().unwrap().to_owned();
    assert!(at(&after) > at(&before), "{before} {after}");
    let document = owner(2).device(&device.id).await.unwrap();
    assert_eq!(document["lastActivityTime"], after["lastActivityTime"]);
    assert_eq!(document["connectionState"], "Connected");

    raw.disconnect();
    let ended = wait_for(id, "Disconnected").await;
    assert_eq!(ended["lastDisconnect"]["reason"], "clean");
    assert_eq!(ended["session"], Value::Null);
    assert!(
        ended["connectionStateUpdatedTime"].as_str()
            > before["connectionStateUpdatedTime"].as_str()
    );

    drop(device.attach(node(2)));
    until("the loss", WAIT_TIMEOUT, async || {
        let state = connection(0, id).await;
        let ending = &state["lastDisconnect"];
        if ending["reason"] == "lost" && ending["node"].as_u64() == Some(node(2).id) {
            Ok(())
        } else {
            Err(state.to_string())
        }
    })
    .await
    .unwrap();

    let mut raw = device.attach(node(0));
    let disable = json!({"status": "disabled"});
    let put =
        json_request(1, Method::PUT, "/devices/connection-told", &disable).header("If-Match", "*");
    assert_eq!(put.send().await.unwrap().status(), 200);
    let revoked = connection(2, id).await;
    assert_eq!(revoked["connectionState"], "Disconnected");
    assert_eq!(revoked["lastDisconnect"]["reason"], "revoked");
    raw.expect_close().unwrap();
}

#[tokio::test]
async fn refused_connections_are_reported_with_count_and_reason() {
    let device = TestDevice::create("connection-refused").await;
    let id = device.id.as_str();
    assert_eq!(connection(0, id).await["trouble"], json!([]));
    let other = SymmetricKey::from_bytes(vec![7; 32]).unwrap();
    let mut packet = device.connect_packet();
    packet.password = Some(device.password(&other, Duration::from_secs(600)));
    for index in [0, 1] {
        assert_eq!(connect(node(index), &packet).1, Some(NOT_AUTHORIZED));
    }
    let state = &connection(2, id).await["trouble"];
    assert_eq!(state[0]["kind"], "connectionRefused", "{state}");
    assert_eq!(state[0]["errorCode"], 401_003);
    assert_eq!((&state[0]["count"], &state[1]), (&json!(2), &Value::Null));
    assert_eq!(state[0]["reason"], "the token's signature is wrong");

    // As from a device whose clock is behind.
    packet.password = Some(device.password(&device.credential.key, Duration::ZERO));
    assert_eq!(connect(node(2), &packet).1, Some(NOT_AUTHORIZED));
    let state = &connection(1, id).await["trouble"][0];
    assert_eq!(state["count"], 3);
    let reason = state["reason"].as_str().unwrap();
    assert!(reason.contains("the device's clock is behind"), "{reason}");

    let delete = owner(1).authorized(Method::DELETE, "/devices/connection-refused");
    let deleted = delete.header("If-Match", "*").send().await.unwrap();
    assert_eq!(deleted.status(), 204);
    TestDevice::create("connection-refused").await;
    let successor = connection(1, id).await;
    assert_eq!(
        successor["trouble"],
        json!([]),
        "refusals are not inherited"
    );
}

#[tokio::test]
async fn repeated_session_takeovers_are_reported() {
    let device = TestDevice::create("connection-shared").await;
    let clients: Vec<_> = (0..7).map(|turn| device.attach(node(turn % 3))).collect();
    let state = &connection(1, device.id.as_str()).await["trouble"][0];
    assert_eq!(state["kind"], "takenOver", "{state}");
    assert_eq!(
        (&state["count"], &state["countLastMinute"]),
        (&json!(6), &json!(6))
    );
    drop(clients);
}

#[tokio::test]
async fn a_module_connects_with_its_devices_key_until_that_is_replaced() {
    let device = TestDevice::create("connection-owner").await;
    let path = "/devices/connection-owner/modules/m";
    let put = json_request(0, Method::PUT, path, &json!({}));
    assert_eq!(put.send().await.unwrap().status(), 201);
    let credential = DeviceCredential {
        identity: "connection-owner/m".parse().unwrap(),
        ..device.credential.clone()
    };
    let packet = Connect {
        client_id: credential.identity.to_string(),
        username: Some(credential.username()),
        password: Some(credential.token()),
        ..device.connect_packet()
    };
    let (mut module, code) = connect(node(1), &packet);
    assert_eq!(code, Some(ACCEPTED));
    let state = &connection(2, "connection-owner/modules/m").await;
    let how = json!({"scope": "device", "type": "sas"});
    assert_eq!(state["session"]["authentication"], how);

    let body = json!({"policyKey": "both", "devices": [{"id": device.id.as_str()}]});
    let regenerate = json_request(2, Method::POST, "/devices/keys/regenerate", &body);
    assert_eq!(regenerate.send().await.unwrap().status(), 200);
    module.expect_close().unwrap();
    assert_eq!(connect(node(0), &packet).1, Some(NOT_AUTHORIZED));
}

#[tokio::test]
async fn an_id_that_is_invalid_in_topics_is_refused() {
    TestDevice::create("connection-names").await;
    for path in [
        "/devices/connection%2Bnames",
        "/devices/connection%23names",
        "/devices/connection-names/modules/m%2B",
    ] {
        let put = json_request(1, Method::PUT, path, &json!({}));
        expect(path, put, 400, "ArgumentInvalid", 400_004).await;
    }
    let many = json!([
        {"id": "connection-names-1", "importMode": "create"},
        {"id": "connection+names", "importMode": "createOrUpdate"},
        {"id": "connection-names-2", "importMode": "create"},
    ]);
    let (status, result) = fetch_json(json_request(0, Method::POST, "/devices", &many)).await;
    assert_eq!(status, 400, "{result}");
    let errors = result["errors"].as_array().unwrap();
    let refused: Vec<_> = errors.iter().map(|error| &error["deviceId"]).collect();
    assert_eq!(refused, ["connection+names"], "{result}");
    for id in ["connection-names-1", "connection-names-2"] {
        assert!(owner(2).device(&id.parse().unwrap()).await.is_ok(), "{id}");
    }
}

#[tokio::test]
async fn an_unknown_identity_has_no_connection() {
    TestDevice::create("connection-modules").await;
    let get = |path: &str| owner(1).authorized(Method::GET, path);
    let unknown = get("/devices/connection-nobody/connection");
    expect("nobody", unknown, 404, "DeviceNotFound", 404_001).await;
    let module = get("/devices/connection-modules/modules/m/connection");
    expect("no module", module, 404, "ModuleNotFound", 404_010).await;
    let put = json_request(
        0,
        Method::PUT,
        "/devices/connection-modules/modules/m",
        &json!({}),
    );
    assert_eq!(put.send().await.unwrap().status(), 201);
    let path = "/devices/connection-modules/modules/m/connection";
    let state: Value = owner(2).call(Method::GET, path, None).await.unwrap();
    assert_eq!(
        (&state["moduleId"], &state["connectionState"]),
        (&json!("m"), &json!("Disconnected"))
    );
}

#[tokio::test]
async fn a_read_with_the_current_etag_returns_not_modified() {
    let device = TestDevice::create("connection-etag").await;
    let path = "/devices/connection-etag";
    let found = owner(0).device(&device.id).await.unwrap();
    let tag = found["etag"].as_str().unwrap();
    for (value, status) in [
        (format!("\"{tag}\""), 304),
        (tag.to_owned(), 304),
        ("*".to_owned(), 304),
        ("\"AAAAAAAAAAA=\"".to_owned(), 200),
    ] {
        let get = owner(1).authorized(Method::GET, path);
        let response = get.header("If-None-Match", &value).send().await.unwrap();
        assert_eq!(response.status(), status, "{value}");
        assert_eq!(response.headers()["etag"], format!("\"{tag}\""));
    }
}
