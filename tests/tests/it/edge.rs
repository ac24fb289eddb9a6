//! IoT Edge gateways, deployments, and Plug and Play.

mod deployments;
mod digital_twins;
mod gateways;
mod logins;

use reqwest::Method;
use roost_harness::{Timeout, until};
use serde_json::Value;

use crate::fixture::{ACCEPTED, Connect, Publish, RawMqtt, TestCluster};

const TIMEOUT: Timeout = Timeout::seconds(180);

/// Reads a document until it has this value at this JSON pointer.
async fn wait_for(
    hub: &TestCluster,
    path: &str,
    pointer: &str,
    expected: impl Into<Value>,
) -> Value {
    let expected = expected.into();
    let description = format!("{pointer} of {path}");
    let found = until(&description, TIMEOUT, async || {
        match hub.owner().call::<Value>(Method::GET, path, None).await {
            Ok(found) if found.pointer(pointer).unwrap_or_default() == &expected => Ok(found),
            found => Err(format!("{found:?}")),
        }
    });
    found.await.unwrap()
}

/// Patches the reported properties of a device or module, as that identity.
fn report(session: &mut RawMqtt, patch: &Value) {
    let topic = "$iothub/twin/PATCH/properties/reported/?$rid=1";
    let publish = Publish {
        qos: 0,
        ..Publish::new(topic, patch.to_string())
    };
    session.send(&publish.bytes());
    let (topic, body) = session.expect_publish();
    assert!(
        topic.starts_with("$iothub/twin/res/204/"),
        "{topic}: {}",
        String::from_utf8_lossy(&body)
    );
}

/// A session that gets the answers to its twin requests.
fn connect(hub: &TestCluster, connect: &Connect) -> RawMqtt {
    let (mut session, code) = hub.connack_to(1, connect);
    assert_eq!(code, Some(ACCEPTED), "{}", connect.client_id);
    session.subscribed(&[("$iothub/twin/res/#", 0)]);
    session
}
