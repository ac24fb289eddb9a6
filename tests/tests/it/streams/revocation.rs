//! Revoking either peer's credential closes a stream before the change is acknowledged.

use reqwest::Method;
use serde_json::{Value, json};

use super::protocol::online;
use super::raw::{StreamDevice, assert_relays, assert_revoked};
use crate::cli::roost;
use crate::fixture::{POLICIES, TestDevice, file, node, owner};

#[tokio::test]
async fn a_stream_outlives_the_devices_session_but_not_its_key() {
    let (_, device) = online("streams-key").await;
    let mut ends = device.stream(&owner(0), &owner(2)).await;
    let (_, unopened) = device.tickets(&owner(0)).await;
    device.client.disconnect().await;
    let regenerate =
        async |key| roost(&["device", "regenerate-key", "streams-key", "--key", key]).await;
    regenerate("secondary").await;
    assert_relays(&mut ends).await;
    regenerate("primary").await;
    assert_revoked(ends, "the device's credential was changed").await;
    unopened
        .assert_refused(&owner(1), "credential was changed")
        .await;
}

#[tokio::test]
async fn a_stream_ends_when_its_device_is_disabled_or_deleted() {
    for (id, cause) in [
        ("streams-disabled", "is disabled"),
        ("streams-deleted", "is not registered"),
        ("streams-bulk", "is not registered"),
    ] {
        let (_, device) = online(id).await;
        let ends = device.stream(&owner(2), &owner(2)).await;
        let service = owner(0);
        let path = format!("/devices/{id}");
        let change = match id {
            "streams-disabled" => service
                .authorized(Method::PUT, &path)
                .json(&json!({"deviceId": id, "status": "disabled"})),
            "streams-deleted" => service.authorized(Method::DELETE, &path),
            _ => service
                .authorized(Method::POST, "/devices")
                .json(&json!([{"id": id, "importMode": "delete"}])),
        };
        let response = change.header("If-Match", "*").send().await.unwrap();
        assert!(response.status().is_success(), "{response:?}");
        assert_revoked(ends, cause).await;
    }
}

#[tokio::test]
async fn a_stream_ends_with_the_key_of_its_policy() {
    let _guard = POLICIES.lock().await;
    let (_, device) = online("streams-policy").await;
    roost(&["policy", "create", "streams", "--rights", "ServiceConnect"]).await;
    let policy: Value = owner(0)
        .call(Method::GET, "/admin/policies/streams", None)
        .await
        .unwrap();
    let host = &file().hostname;
    let key = policy["primaryKey"].as_str().unwrap();
    let text = format!("HostName={host};SharedAccessKeyName=streams;SharedAccessKey={key}");
    let service = roost_harness::ServiceClient::new(file(), node(1), &text).unwrap();
    let mut ends = device.stream(&service, &owner(2)).await;
    roost(&["policy", "rotate-key", "streams", "secondary"]).await;
    assert_relays(&mut ends).await;
    roost(&["policy", "rotate-key", "streams", "primary"]).await;
    assert_revoked(ends, "the policy streams was changed").await;
    let deleted = owner(0).authorized(Method::DELETE, "/admin/policies/streams");
    assert_eq!(deleted.send().await.unwrap().status(), 204);
}

#[tokio::test]
async fn a_stream_ends_with_the_gateway_that_connected_its_device() {
    let child = TestDevice::create("streams-child").await;
    let mut options = child.options(node(1));
    options.password = Some(child.add_gateway("streams-gateway").await.token());
    let device = StreamDevice::connect(options).await;
    let mut ends = device.stream(&owner(0), &owner(2)).await;
    assert_relays(&mut ends).await;
    roost(&["device", "disable", "streams-gateway"]).await;
    assert_revoked(ends, "the device's credential was changed").await;
}
