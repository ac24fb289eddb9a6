use super::method::service_string;
use super::python;
use crate::fixture::{NodeRoles, TestDevice, file, node};

/// The SDKs share twins, with device, leader and back end on three nodes.
async fn run_scenario(name: &str, websockets: bool) {
    let device = TestDevice::create(name).await;
    let nodes = NodeRoles::distinct(&device).await;
    let gateway = node(nodes.device).address;
    let device_string = device.credential.connection_string();
    let mut arguments = vec![
        "--device".to_owned(),
        format!("{device_string};GatewayHostName={gateway}"),
        "--service".to_owned(),
        service_string(nodes.service),
        "--ca".to_owned(),
        file().ca.display().to_string(),
    ];
    if websockets {
        arguments.push("--websockets".to_owned());
    }
    let output = python::run("twin.py", &arguments).await.unwrap();
    println!("{name}: {}", output.trim());
}

#[tokio::test]
async fn twins_over_mqtt() {
    run_scenario("sdk-twin-mqtt", false).await;
}

#[tokio::test]
async fn twins_over_web_sockets() {
    run_scenario("sdk-twin-ws", true).await;
}
