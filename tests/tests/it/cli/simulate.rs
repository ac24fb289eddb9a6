use roost_model::DeviceId;
use serde_json::Value;
use tokio::io::{AsyncReadExt as _, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::Command;

use super::{assert_refused, command, roost};
use crate::fixture::{TestDevice, node, owner};

#[tokio::test]
async fn simulated_devices_connect_send_and_disconnect() {
    let simulate = ["simulate", "--prefix", "cli-sim-", "--devices", "3"];
    let rest = ["--rate", "20", "--duration", "3s", "--json", "--cleanup"];
    let output = roost(&[&simulate[..], &rest].concat()).await;
    let summary: Value = serde_json::from_str(&output).unwrap();
    assert!(summary["sent"].as_u64() > Some(0), "{summary}");
    assert_eq!(summary["sent"], summary["acknowledged"]);
    let device: DeviceId = "cli-sim-0001".parse().unwrap();
    assert!(owner(0).device(&device).await.is_err());

    let zero_rate = [&simulate[..], &["--rate", "0"]].concat();
    assert_refused(&zero_rate, "expected a number from 0.001 to 10000, or max").await;
}

/// A proxy between the device and its node drops a message, and then some connections.
#[tokio::test]
async fn messages_in_flight_at_shutdown_are_acknowledged_over_another_connection() {
    let device = TestDevice::create("cli-end-0001").await;
    let node = node(1);
    let via = node.address.to_string();
    let proxy = TcpListener::bind((node.address, 0)).await.unwrap();
    let port = proxy.local_addr().unwrap().port().to_string();
    let simulate = ["simulate", "--prefix", "cli-end-", "--devices", "1"];
    let rest = ["--rate", "50", "--duration", "forever"];
    let target = ["--json", "--via", &via, "--port", &port];
    let simulation = command(&[&simulate[..], &rest, &target].concat())
        .spawn()
        .unwrap();

    let (mut downstream, _) = proxy.accept().await.unwrap();
    let mut upstream = TcpStream::connect(node.mqtt_address()).await.unwrap();
    tokio::select! {
        ended = copy_bidirectional(&mut downstream, &mut upstream) => panic!("{ended:?}"),
        _ = device.wait_for_events(1) => {}
    }
    let mut lost = [0; 64];
    assert!(downstream.read(&mut lost).await.unwrap() > 0);
    let interrupt = ["-INT", &simulation.id().unwrap().to_string()];
    let status = Command::new("kill").args(interrupt).status().await;
    assert!(status.unwrap().success());
    drop((downstream, upstream));
    for _ in 0..3 {
        drop(proxy.accept().await.unwrap());
    }
    let relay = async {
        loop {
            let (mut downstream, _) = proxy.accept().await.unwrap();
            let mut upstream = TcpStream::connect(node.mqtt_address()).await.unwrap();
            // The copy ends when the device disconnects.
            let _ = copy_bidirectional(&mut downstream, &mut upstream).await;
        }
    };
    let output = tokio::select! {
        output = simulation.wait_with_output() => output.unwrap(),
        () = relay => unreachable!("the relay never returns"),
    };
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{stderr}");
    let summary: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(summary["sent"], summary["acknowledged"]);
    assert!(summary["resent"].as_u64() > Some(0), "{summary}");
}
