//! Connections that never complete a request are logged with their peer address.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};

use reqwest::Method;
use roost_chaos::harness::{Probes, until};
use rustls::{ClientConnection, StreamOwned};

use crate::fixture::{SOON, TestCluster, cluster, node, trust};

/// The request head limit in bytes. Sending more would reset the connection before the response is read.
const LONGEST_HEAD: usize = 128 * 1024;

/// Writes `words` and reads until the connection closes, which may happen before the write completes.
fn talk(mut stream: impl Read + Write, words: &[u8]) -> String {
    let _ = stream.write_all(words).and_then(|()| stream.flush());
    let mut answer = Vec::new();
    let _ = stream.read_to_end(&mut answer);
    String::from_utf8_lossy(&answer).into_owned()
}

/// Connects to node 2's HTTPS port and returns the stream and its local address.
fn dial() -> (TcpStream, SocketAddr) {
    let socket = TcpStream::connect(node(1).https_address()).unwrap();
    socket.set_read_timeout(Some(SOON.limit)).unwrap();
    let own = socket.local_addr().unwrap();
    (socket, own)
}

/// Sends `words` over TLS and returns the local address and the response.
pub(crate) fn talk_tls(words: &[u8]) -> (SocketAddr, String) {
    let (socket, own) = dial();
    let name = std::net::IpAddr::from(node(1).address).into();
    let tls = ClientConnection::new(trust().config(), name).unwrap();
    (own, talk(StreamOwned::new(tls, socket), words))
}

/// A listener's default limit of concurrent handshakes.
const USUAL_HANDSHAKES: usize = 256;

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
    let silent: Vec<_> = (0..=USUAL_HANDSHAKES).map(connect).collect();
    hub.call(Method::GET, "/devices", None).await;
    drop(silent);
}

async fn log_tells(peer: SocketAddr, why: &str) {
    let peer = peer.to_string();
    let told = until("a line in the log", SOON, async || {
        let log = cluster().node_log(node(1).id);
        // An earlier connection may have used the same port.
        let mut lines = log.lines().filter(|line| line.contains(&peer));
        if lines.any(|line| line.contains("connection refused") && line.contains(why)) {
            Ok(())
        } else {
            Err(format!("nothing about {peer} and {why:?}"))
        }
    });
    told.await.unwrap();
}

#[tokio::test]
async fn other_protocols_are_refused_and_logged() {
    let (socket, own) = dial();
    talk(socket, b"GET /devices HTTP/1.1\r\nHost: hub\r\n\r\n");
    log_tells(own, "TLS").await;

    let (own, answer) = talk_tls(b"\x01\x02 what is this\r\n\r\n");
    assert!(answer.starts_with("HTTP/1.1 400 "), "{answer}");
    log_tells(own, "no request").await;

    let mut endless = b"GET / HTTP/1.1\r\nX-Long: ".to_vec();
    endless.resize(LONGEST_HEAD, b'x');
    let (own, answer) = talk_tls(&endless);
    assert!(answer.starts_with("HTTP/1.1 431 "), "{answer}");
    log_tells(own, "no request").await;

    let probes = Probes::at(node(1).metrics_address()).unwrap();
    for (reason, least) in [("TlsHandshake", 1.0), ("Protocol", 2.0)] {
        let name = format!("roost_http_refusals_total{{reason=\"{reason}\"}}");
        assert!(probes.metric(&name).await.unwrap() >= least, "{name}");
    }
}
