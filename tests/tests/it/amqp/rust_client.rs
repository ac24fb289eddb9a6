//! The Event Hubs client for Rust. Its program is a crate of its own, `tests/clients/rust`, with some hundred
//! dependencies that nothing else here needs; `ROOST_RUST_CLIENT` must be the path of the built program.

use std::time::Duration;

use roost_mqtt::client::QoS;
use tokio::process::Command;

use crate::fixture::{TestDevice, file, node};

const EVENTS: usize = 20;
const TIMEOUT: Duration = Duration::from_secs(60);

#[tokio::test]
#[ignore = "needs ROOST_RUST_CLIENT: the program built from tests/clients/rust"]
async fn the_event_hubs_client_for_rust_reads_a_partition() {
    let program = std::env::var_os("ROOST_RUST_CLIENT")
        .expect("ROOST_RUST_CLIENT must name the program built from tests/clients/rust");
    let device = TestDevice::create("amqp-rust-client").await;
    let client = device.client(node(1)).await.unwrap();
    let topic = device.topic();
    for number in 0..EVENTS {
        let body = format!("rust {number}");
        let stored = client.publish(&topic, body.as_bytes(), QoS::AtLeastOnce);
        stored.await.unwrap().await.unwrap();
    }
    client.disconnect().await;
    let running = Command::new(program)
        .args([&file().event_hub, &device.partition.to_string()])
        .args(["rust", &EVENTS.to_string()])
        .env("SSL_CERT_FILE", &file().ca)
        .kill_on_drop(true)
        .output();
    let output = tokio::time::timeout(TIMEOUT, running).await;
    let output = output.expect("the client exits in time").unwrap();
    let stdout = String::from_utf8_lossy(&output.stdout);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{stdout}\n{stderr}");
    assert_eq!(stdout.lines().last(), Some("ok"), "{stdout}\n{stderr}");
}
