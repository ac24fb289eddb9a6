//! A node at its open file limit refuses new connections and otherwise keeps working.

use std::io::{Read as _, Write as _};
use std::net::{IpAddr, TcpStream};

use roost_harness::{DevNode, until};
use roost_mqtt::client::{Client, QoS};
use rustls::{ClientConnection, StreamOwned};

use crate::fixture::{TestCluster, TestDevice, WAIT_TIMEOUT};

const LIMIT: usize = 300;
const FLOOD_CONNECTIONS: usize = 1_000;

const USED: &str = "roost_connection_files";
const ALLOWED: &str = "roost_connection_files_allowed";
const REJECTED: &str = "roost_edge_connections_rejected_total";

type Tls = StreamOwned<ClientConnection, TcpStream>;

async fn wait_for_metric(hub: &TestCluster, name: &str, condition: impl Fn(f64) -> bool) {
    let reached = until(name, WAIT_TIMEOUT, async || {
        let value = hub.metric(name).await;
        condition(value).then_some(()).ok_or(value)
    });
    reached.await.unwrap();
}

/// Requests a WebSocket upgrade, and returns the connection and the response status.
fn web_socket(hub: &TestCluster, node: &DevNode) -> (Tls, String) {
    let socket = TcpStream::connect(node.https_address()).unwrap();
    socket.set_read_timeout(Some(WAIT_TIMEOUT.limit)).unwrap();
    let name = IpAddr::from(node.address).into();
    let tls = ClientConnection::new(hub.trust().config(), name).unwrap();
    let mut stream = StreamOwned::new(tls, socket);
    let head = "GET /$iothub/websocket HTTP/1.1\r\nHost: hub\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\
        Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: x3JJHMbDL1EzLkh9GBhXDw==\r\n\
        Sec-WebSocket-Protocol: mqtt\r\n\r\n";
    stream.write_all(head.as_bytes()).unwrap();
    let mut status = [0; 12];
    stream.read_exact(&mut status).unwrap();
    (stream, String::from_utf8_lossy(&status[9..]).into_owned())
}

/// Sockets that never begin a handshake. Few are open here at a time, as this process has a limit too.
fn open_idle_connections(node: &DevNode, ports: &[u16], count: usize) -> Vec<TcpStream> {
    let mut open: Vec<TcpStream> = Vec::new();
    for port in ports.iter().cycle().take(count) {
        let socket = TcpStream::connect((node.address, *port)).unwrap();
        socket.set_nonblocking(true).unwrap();
        open.push(socket);
        if open.len() > LIMIT {
            open.retain(|socket| socket.peek(&mut [0]).is_err());
        }
    }
    open
}

async fn connect(hub: &TestCluster, device: &TestDevice) -> Option<Client> {
    let options = hub
        .trust()
        .options(hub.node(1).mqtt_address(), &device.credential);
    Client::connect(options).await.ok()
}

#[tokio::test(flavor = "multi_thread")]
async fn devices_stay_connected_and_operators_connect_during_a_connection_flood() {
    let launcher = [
        "prlimit",
        &format!("--nofile={LIMIT}"),
        "env",
        "ROOST_MQTT__WORKERS=2",
        "ROOST_HTTPS__WORKERS=1",
        "ROOST_MQTT__HANDSHAKE_TIMEOUT=5m",
        "ROOST_AMQP__HANDSHAKE_TIMEOUT=5m",
    ];
    let hub = TestCluster::launched("open-files", 3, launcher.map(str::to_owned).into()).await;
    let node = hub.node(1);
    let late = hub.device("late").await;
    let mut connected = Vec::new();
    for number in 0..20 {
        let device = hub.device(&format!("early-{number}")).await;
        connected.push((connect(&hub, &device).await.unwrap(), device));
    }
    let (tunnel, status) = web_socket(&hub, &node);
    assert_eq!(status, "101");
    wait_for_metric(&hub, USED, |used| used == 23.0).await;

    let mut silent = open_idle_connections(&node, &[node.mqtt, node.amqp], FLOOD_CONNECTIONS);
    wait_for_metric(&hub, REJECTED, |count| {
        count >= (FLOOD_CONNECTIONS - LIMIT) as f64
    })
    .await;
    drop(open_idle_connections(
        &node,
        &[node.https],
        FLOOD_CONNECTIONS,
    ));
    let allowed = hub.metric(ALLOWED).await;
    assert!(allowed >= 100.0, "only {allowed} files for connections");
    // Each message makes the databases write, and they flush every second.
    for _ in 0..20 {
        for (client, device) in &connected {
            let sent = client
                .publish(&device.topic(), &[0; 1024], QoS::AtLeastOnce)
                .await;
            sent.unwrap().await.unwrap();
        }
    }
    // The budget grows a little whenever the node closes a file of its own.
    let full = until("a full node", WAIT_TIMEOUT, || {
        silent.extend(open_idle_connections(&node, &[node.mqtt], 20));
        async {
            let is_full =
                connect(&hub, &late).await.is_none() && web_socket(&hub, &node).1 == "503";
            is_full.then_some(()).ok_or("a device got in")
        }
    });
    full.await.unwrap();
    hub.operator(1).status().await.unwrap();
    hub.device("created-meanwhile").await;
    hub.until_ready().await;

    drop((silent, tunnel));
    wait_for_metric(&hub, USED, |used| used == 20.0).await;
    assert!(connect(&hub, &late).await.is_some());
    let log = hub.log(1);
    let warnings = log.matches("new connections are rejected").count();
    assert!((1..10).contains(&warnings), "{log}");
    assert!(!log.contains("Too many open files"), "{log}");
}
