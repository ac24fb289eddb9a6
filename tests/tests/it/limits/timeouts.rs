//! Slow clients and tokens per connection, under low limits.

use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::sync::Arc;
use std::time::Duration;

use roost_chaos::harness::amqp::Peer;
use roost_chaos::harness::{DevNode, from_now, until};
use roost_model::ErrorCode;
use rustls::{ClientConnection, StreamOwned};

use crate::fixture::{
    RawMqtt, SOON, TestCluster, ask_without_listening, assert_closed, assert_error_body,
};

const PATIENCE: Duration = Duration::from_secs(30);

#[tokio::test]
async fn slow_clients_time_out() {
    let settings = [
        ("HTTPS__REQUEST_TIMEOUT", "1s"),
        ("MQTT__HANDSHAKE_TIMEOUT", "1s"),
        ("AMQP__MAX_TOKENS", "2"),
        ("AMQP__PROOF_TIMEOUT", "5s"),
    ];
    let hub = TestCluster::start("timeouts", 1, &settings).await;
    let node = hub.node(1);
    let token = hub.owner().token(&[], from_now(PATIENCE * 10));

    println!("a body that does not come is a request that timed out");
    let request = format!(
        "PUT /devices/slow HTTP/1.1\r\nHost: {}\r\nAuthorization: {token}\r\n\
         Content-Type: application/json\r\nContent-Length: 2\r\n\r\n{{",
        node.address
    );
    let answer = said(&hub, &node, &request);
    let (head, body) = answer.split_once("\r\n\r\n").unwrap();
    let code = ErrorCode::RequestTimedOut;
    assert!(head.starts_with("HTTP/1.1 400 "), "{head}");
    let header = format!("iothub-errorcode: {}", code.name()).to_ascii_lowercase();
    assert!(head.to_ascii_lowercase().contains(&header), "{head}");
    assert_error_body("a slow body", body, code.name(), code.number().into());

    println!("a head that does not come is answered with 408, and counted");
    let mut late = dial(&hub, &node);
    late.write_all(b"GET /devices HTTP/1.1\r\n").unwrap();
    let mut answer = [0; 12];
    late.read_exact(&mut answer).unwrap();
    assert_eq!(&answer, b"HTTP/1.1 408");
    drop(late);
    let refusals = "roost_http_refusals_total{reason=\"RequestTimeout\"}";
    let counted = until("a refusal that is counted", SOON, async || {
        match hub.metric(refusals).await {
            1.0 => Ok(()),
            other => Err(format!("{other} are")),
        }
    });
    counted.await.unwrap();

    println!("a connection that says nothing is closed");
    let mut silent = RawMqtt::open_with(&node, hub.trust().config()).unwrap();
    silent.expect_close().unwrap();

    println!("two tokens are on a connection, and one more is not, but they may be renewed");
    let trust = hub.trust().config();
    let devices = [hub.device("token-0").await, hub.device("token-1").await];
    let mut peer = Peer::open(node.amqp_address(), Arc::clone(&trust), PATIENCE).unwrap();
    for device in devices {
        for lifetime in [PATIENCE, PATIENCE * 2] {
            let token = device.password(&device.credential.key, lifetime);
            assert_eq!(peer.put_token(&token).unwrap(), 200);
        }
    }
    let (status, told) = peer.put_token_told(&token).unwrap();
    let code = ErrorCode::IotHubMaxCbsTokenExceeded;
    assert_eq!(status, i64::from(code.http_status()));
    assert!(told.starts_with(code.name()), "{told}");

    println!(
        "an AMQP connection on which nobody proves anything is closed, and one with a token not"
    );
    let mut nobody = Peer::open(node.amqp_address(), trust, PATIENCE).unwrap();
    nobody.attach_cbs().unwrap();
    assert_closed(nobody, "nobody", "amqp:connection:forced");
    let (status, _) = peer.put_token_told(&token).unwrap();
    assert_eq!(status, i64::from(code.http_status()), "it is still there");

    println!("nor is one kept whose client does not even read that");
    let mut deaf = Peer::open(node.amqp_address(), hub.trust().config(), PATIENCE).unwrap();
    deaf.attach_cbs().unwrap();
    if let Err(closed) = ask_without_listening(&mut deaf) {
        // The timeout can expire before the socket buffers are full.
        let kinds = [ErrorKind::BrokenPipe, ErrorKind::ConnectionReset];
        assert!(kinds.contains(&closed.kind()), "{closed}");
    }
    let open = "roost_amqp_connections{transport=\"amqp\"}";
    let given_up = until("that it is given up", SOON, async || {
        match hub.metric(open).await {
            1.0 => Ok(()),
            other => Err(format!("{other} connections are open")),
        }
    });
    given_up.await.unwrap();
}

/// A connection to the HTTPS side.
fn dial(hub: &TestCluster, node: &DevNode) -> StreamOwned<ClientConnection, TcpStream> {
    let socket = TcpStream::connect(node.https_address()).unwrap();
    socket.set_read_timeout(Some(PATIENCE)).unwrap();
    let name = std::net::IpAddr::from(node.address).into();
    let tls = ClientConnection::new(hub.trust().config(), name).unwrap();
    StreamOwned::new(tls, socket)
}

/// Sends exactly `request` to the HTTPS port and returns the response.
fn said(hub: &TestCluster, node: &DevNode, request: &str) -> String {
    let mut stream = dial(hub, node);
    stream.write_all(request.as_bytes()).unwrap();
    stream.flush().unwrap();
    let mut answer = Vec::new();
    let whole = |answer: &[u8]| {
        let text = String::from_utf8_lossy(answer).into_owned();
        let (_, body) = text.split_once("\r\n\r\n")?;
        let _: serde_json::Value = serde_json::from_str(body).ok()?;
        Some(text)
    };
    let mut part = [0; 4096];
    loop {
        if let Some(text) = whole(&answer) {
            return text;
        }
        let count = stream.read(&mut part).expect("the hub answers");
        assert!(
            count > 0,
            "closed after {}",
            String::from_utf8_lossy(&answer)
        );
        answer.extend_from_slice(&part[..count]);
    }
}
