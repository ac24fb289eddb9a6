//! The calls and sessions of the IoT Edge runtime; the scenarios are in `node/edge.js`.

use std::path::Path;
use std::time::Duration;

use roost_harness::{ServiceClient, from_now};

use crate::fixture::{TestCluster, file, owner};
use crate::sdk::node_js;

async fn run_at(scenario: &str, nodes: &str, owner: &ServiceClient, ca: &Path) {
    let token = owner.token(&[], from_now(Duration::from_secs(3600)));
    let arguments = [
        ("story", scenario),
        ("nodes", nodes),
        ("token", token.as_str()),
        ("trust", ca.to_str().unwrap()),
    ];
    node_js::run("edge.js", &arguments).await.unwrap();
}

async fn run(scenario: &str) {
    let nodes = file().nodes.iter().map(|node| node.address.to_string());
    run_at(
        scenario,
        &Vec::from_iter(nodes).join(","),
        &owner(0),
        &file().ca,
    )
    .await;
}

#[tokio::test]
async fn a_gateway_reads_its_scope_and_acts_for_its_modules_and_children() {
    run("gateway").await;
}

#[tokio::test]
async fn a_gateway_acts_for_a_nested_one_and_manages_its_modules() {
    run("nested").await;
}

#[tokio::test]
async fn a_gateway_never_acts_for_a_device_that_is_not_below_it() {
    run("strangers").await;
}

#[tokio::test]
async fn a_triple_encoded_token_is_valid_for_its_own_gateway_only() {
    run("encodings").await;
}

#[tokio::test]
async fn revoking_a_gateway_disconnects_its_descendants_before_the_response() {
    run("revocation").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_thousand_children_share_one_connection() {
    let hub = TestCluster::start("edge-many", 1, &[]).await;
    let node = hub.node(1).address.to_string();
    run_at("many", &node, &hub.owner(), &hub.folder().join("ca.pem")).await;
}
