//! Devices that speak plain MQTT. The scenarios are in `tests/python/plain`; each script starts a cluster of its own.
//!
//! To run selected scenarios: `$(scripts/python-env.sh) SCRIPT BINARY FOLDER FIRST_ADDRESS SCENARIO…`.

use crate::sdk::python;

async fn run_scenarios(script: &str, first_address: &str) {
    let name = format!("it-plain-{script}");
    python::run_scenarios(&format!("plain/{script}.py"), &name, first_address).await;
}

#[tokio::test]
async fn real_clients_publish_subscribe_and_are_refused_as_documented() {
    run_scenarios("clients", "127.0.42.1").await;
}

#[tokio::test]
async fn subscribers_and_retained_messages_outlive_nodes() {
    run_scenarios("failover", "127.0.42.11").await;
}

#[tokio::test]
async fn mosquitto_bridges_behave_as_they_do_with_another_mosquitto() {
    run_scenarios("bridges", "127.0.42.21").await;
}

#[tokio::test]
async fn imports_from_mosquitto_keep_its_rights_and_are_all_or_nothing() {
    run_scenarios("imports", "127.0.42.31").await;
}
