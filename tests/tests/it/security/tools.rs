use reqwest::{Method, RequestBuilder};
use roost_harness::{DevNode, ServiceClient, until};
use roost_model::{HubName, Identity};
use roost_mqtt::azure;
use rustls::version::{TLS12, TLS13};
use serde_json::{Value, json};

use crate::fixture::{
    Connect, TestCertificate, WAIT_TIMEOUT, assert_error, cluster, file, mqtt_connect_with, node,
    owner,
};

/// Creates an identity with this authentication.
pub(crate) async fn create(identity: &str, authentication: Value) -> Identity {
    let identity: Identity = identity.parse().unwrap();
    let device = identity.device.as_str();
    let body = match &identity.module {
        None => json!({
            "deviceId": device, "status": "enabled", "authentication": authentication
        }),
        Some(module) => json!({
            "deviceId": device, "moduleId": module.as_str(), "authentication": authentication
        }),
    };
    let response: Value = owner(0)
        .call(Method::PUT, &path(&identity), Some(&body))
        .await
        .unwrap();
    assert!(response["etag"].is_string(), "{response}");
    identity
}

/// Returns a client that uses `policy` at the node with this index.
pub(crate) async fn policy_client(index: usize, policy: &str) -> ServiceClient {
    let path = format!("/admin/policies/{policy}");
    let found: Value = owner(0).call(Method::GET, &path, None).await.unwrap();
    let host = &file().hostname;
    let key = found["primaryKey"].as_str().unwrap();
    let text = format!("HostName={host};SharedAccessKeyName={policy};SharedAccessKey={key}");
    ServiceClient::new(file(), node(index), &text).unwrap()
}

/// Path of an identity.
pub(super) fn path(identity: &Identity) -> String {
    match &identity.module {
        None => format!("/devices/{}", identity.device),
        Some(module) => format!("/devices/{}/modules/{module}", identity.device),
    }
}

pub(crate) fn self_signed(primary: &str, secondary: Option<&str>) -> Value {
    json!({
        "type": "selfSigned",
        "x509Thumbprint": { "primaryThumbprint": primary, "secondaryThumbprint": secondary },
    })
}

/// CONNECT without a password.
pub(super) fn connect(identity: &Identity) -> Connect {
    let hub = HubName::parse(&file().hostname).unwrap();
    Connect {
        protocol_level: 4,
        client_id: identity.to_string(),
        username: Some(azure::username(hub.as_str(), identity)),
        password: None,
        keep_alive: 60,
        will: None,
    }
}

/// Connects with a client certificate over TLS 1.2 and 1.3 to get the node's CONNACK.
pub(super) fn connack_codes(
    node: &DevNode,
    identity: &Identity,
    certificate: &TestCertificate,
) -> [Option<u8>; 2] {
    [&TLS12, &TLS13].map(|version| {
        let tls = certificate.tls(&[version]);
        mqtt_connect_with(node, &connect(identity), tls).1
    })
}

/// Waits until any node logs a line about `identity` that contains `text`.
pub(super) async fn wait_for_log(identity: &Identity, text: &str) {
    let id = identity.to_string();
    let logged = until("a line in a log", WAIT_TIMEOUT, async || {
        let nodes = file().nodes.iter();
        let found = nodes.map(|node| cluster().node_log(node.id)).any(|log| {
            log.lines()
                .any(|line| line.contains(&id) && line.contains(text))
        });
        if found {
            Ok(())
        } else {
            Err(format!("no line about {id} contains {text:?}"))
        }
    });
    logged.await.unwrap();
}

/// Builds an owner request with a raw body.
pub(super) fn upload(index: usize, method: Method, path: &str, body: &str) -> RequestBuilder {
    owner(index).authorized(method, path).body(body.to_owned())
}

/// Asserts the response status and returns the JSON body, or null.
pub(super) async fn expect(status: u16, request: RequestBuilder) -> Value {
    let response = request.send().await.unwrap();
    let found = response.status().as_u16();
    let text = response.text().await.unwrap();
    assert_eq!(found, status, "{text}");
    serde_json::from_str(&text).unwrap_or_default()
}

/// Asserts that the response has this error in both its header and its body.
pub(super) async fn expect_error(status: u16, code: u64, name: &str, request: RequestBuilder) {
    let response = request.send().await.unwrap();
    assert_error(name, response, status, name, code).await;
}
