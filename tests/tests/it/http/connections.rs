//! Connections that never complete a request are logged with their peer address.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};

use reqwest::Method;
use roost_harness::{Probes, until};
use rustls::{ClientConnection, StreamOwned};

use crate::fixture::{TestCluster, WAIT_TIMEOUT, cluster, node, trust};

/// The request head limit in bytes. Sending more would reset the connection before the response is read.
const MAX_HEAD_BYTES: usize = 128 * 1024;

/// Writes `bytes` and reads until the connection closes, which may happen before the write completes.
fn exchange(mut stream: impl Read + Write, bytes: &[u8]) -> String {
    let _ = stream.write_all(bytes).and_then(|()| stream.flush());
    let mut response = Vec::new();
    let _ = stream.read_to_end(&mut response);
    String::from_utf8_lossy(&response).into_owned()
}

/// Connects to node 2's HTTPS port and returns the stream and its local address.
fn dial() -> (TcpStream, SocketAddr) {
    let socket = TcpStream::connect(node(1).https_address()).unwrap();
    socket.set_read_timeout(Some(WAIT_TIMEOUT.limit)).unwrap();
    let local_address = socket.local_addr().unwrap();
    (socket, local_address)
}

/// Sends `bytes` over TLS and returns the local address and the response.
pub(crate) fn exchange_tls(bytes: &[u8]) -> (SocketAddr, String) {
    let (socket, local_address) = dial();
    let name = std::net::IpAddr::from(node(1).address).into();
    let tls = ClientConnection::new(trust().config(), name).unwrap();
    (
        local_address,
        exchange(StreamOwned::new(tls, socket), bytes),
    )
}

/// A listener's default limit of concurrent handshakes.
const DEFAULT_MAX_HANDSHAKES: usize = 256;

#[tokio::test]
async fn idle_connections_do_not_block_other_clients() {
    // The silent connections never time out, so a response proves that the request did not wait for them.
    let hub = TestCluster::start(
        "silent-connections",
        1,
        &[("HTTPS__HANDSHAKE_TIMEOUT", "1h")],
    )
    .await;
    let connect = |_| TcpStream::connect(hub.node(1).https_address()).unwrap();
    let silent: Vec<_> = (0..=DEFAULT_MAX_HANDSHAKES).map(connect).collect();
    hub.call(Method::GET, "/devices", None).await;
    drop(silent);
}

async fn wait_for_log(peer: SocketAddr, cause: &str) {
    let peer = peer.to_string();
    let logged = until("a line in the log", WAIT_TIMEOUT, async || {
        let log = cluster().node_log(node(1).id);
        // An earlier connection may have used the same port.
        let mut lines = log.lines().filter(|line| line.contains(&peer));
        if lines.any(|line| line.contains("connection refused") && line.contains(cause)) {
            Ok(())
        } else {
            Err(format!("nothing about {peer} and {cause:?}"))
        }
    });
    logged.await.unwrap();
}

#[tokio::test]
async fn other_protocols_are_refused_and_logged() {
    let (socket, local_address) = dial();
    exchange(socket, b"GET /devices HTTP/1.1\r\nHost: hub\r\n\r\n");
    wait_for_log(local_address, "TLS").await;

    let (local_address, response) = exchange_tls(b"\x01\x02 what is this\r\n\r\n");
    assert!(response.starts_with("HTTP/1.1 400 "), "{response}");
    wait_for_log(local_address, "no request").await;

    let mut endless = b"GET / HTTP/1.1\r\nX-Long: ".to_vec();
    endless.resize(MAX_HEAD_BYTES, b'x');
    let (local_address, response) = exchange_tls(&endless);
    assert!(response.starts_with("HTTP/1.1 431 "), "{response}");
    wait_for_log(local_address, "no request").await;

    let probes = Probes::at(node(1).metrics_address()).unwrap();
    for (reason, min) in [("TlsHandshake", 1.0), ("Protocol", 2.0)] {
        let name = format!("roost_http_refusals_total{{reason=\"{reason}\"}}");
        assert!(probes.metric(&name).await.unwrap() >= min, "{name}");
    }
}
