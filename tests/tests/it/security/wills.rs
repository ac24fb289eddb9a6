//! A plain MQTT will is checked against the profile that its device has when it is due.

use reqwest::Method;
use roost_harness::until;
use serde_json::{Value, json};

use crate::fixture::{Connect, TestDevice, WAIT_TIMEOUT, node, owner};

async fn put(path: &str, body: Value) {
    let _: Value = owner(0).call(Method::PUT, path, Some(&body)).await.unwrap();
}

#[tokio::test]
async fn a_will_is_dropped_if_its_client_may_no_longer_publish_to_the_topic() {
    let profile = |topic: &str| json!({"publish": [topic], "subscribe": ["{device}/#"], "connections": "many"});
    put("/admin/profiles/wills", profile("#")).await;
    for (id, first_profile) in [("wills-edited", "wills"), ("wills-reassigned", "backend")] {
        let device = TestDevice::create(id).await;
        let login = format!("/devices/{id}/mqtt");
        put(
            &login,
            json!({"profile": first_profile, "primaryPassword": "secret"}),
        )
        .await;
        // Both wills have the topic of the client `one`.
        let connections = ["one", "two"].map(|client| {
            let connect = Connect {
                client_id: client.to_owned(),
                username: Some(id.to_owned()),
                password: Some("secret".to_owned()),
                will: Some((format!("wills/{id}/one"), b"gone".to_vec())),
                ..device.connect_packet()
            };
            device.attach_with(node(1), &connect)
        });
        put("/admin/profiles/wills", profile("wills/%u/%c")).await;
        put(&login, json!({"profile": "wills"})).await;
        drop(connections);
        let path = format!("/devices/{id}/modules");
        let ended = until("the end of both sessions", WAIT_TIMEOUT, async || {
            let modules: Value = owner(0).call(Method::GET, &path, None).await.unwrap();
            (modules == json!([]))
                .then_some(())
                .ok_or_else(|| modules.to_string())
        });
        ended.await.unwrap();
        let events = device.wait_for_events(1).await;
        assert_eq!(events.len(), 1, "{id}");
        assert_eq!(
            events[0].system_properties["iothub-connection-module-id"],
            "one"
        );
    }
}
