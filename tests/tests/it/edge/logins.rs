//! What a node logs when a client of the C# SDK, which encodes ids twice, logs in over AMQP.

use std::time::Duration;

use reqwest::Method;
use roost_harness::amqp::Peer;
use roost_harness::{from_now, until};
use roost_model::sas::encode_resource;
use roost_model::{SymmetricKey, sign};
use serde_json::json;

use super::TIMEOUT;
use crate::fixture::TestCluster;

#[tokio::test(flavor = "multi_thread")]
async fn a_credential_is_logged_as_refused_only_if_the_login_fails() {
    let hub = TestCluster::start("edge-logins", 1, &[]).await;
    let leaf = hub.device("leaf:1").await.credential;
    let gateway = json!({"deviceId": "gw", "capabilities": {"iotEdge": true}});
    hub.call(Method::PUT, "/devices/gw", Some(&gateway)).await;
    let path = "/devices/gw/modules/$edgeHub";
    let module = hub.call(Method::GET, path, None).await;
    let key = &module["authentication"]["symmetricKey"]["primaryKey"];
    let key = SymmetricKey::from_base64(key.as_str().unwrap()).unwrap();

    let address = hub.node(1).amqp_address();
    let put_token = |resource: &[&str], key: &SymmetricKey| {
        let resource = encode_resource(&leaf.host, resource);
        let token = sign(&resource, key, from_now(Duration::from_secs(3_600)), None);
        let peer = Peer::open(address, hub.trust().config(), Duration::from_secs(25));
        peer.unwrap().put_token(&token).unwrap()
    };
    let edge_hub = ["devices", "gw", "modules", "%24edgeHub"];
    assert_eq!(put_token(&edge_hub, &key), 200);
    assert_eq!(put_token(&["devices", "leaf%3A1"], &leaf.key), 200);
    assert_eq!(put_token(&edge_hub, &leaf.key), 401);
    assert_eq!(put_token(&["devices", "leaf%3A2"], &leaf.key), 401);

    let log = until("the last refusal", TIMEOUT, async || match hub.log(1) {
        log if log.contains("leaf:2 is not registered") => Ok(log),
        log => Err(log),
    });
    let log = log.await.unwrap();
    let refusals = log
        .lines()
        .filter(|line| line.contains("credential refused"));
    let refusals = Vec::from_iter(refusals);
    assert_eq!(refusals.len(), 2, "{refusals:#?}");
    for part in ["gw/$edgeHub", "signature is wrong"] {
        assert!(refusals[0].contains(part), "{refusals:#?}");
    }
}
