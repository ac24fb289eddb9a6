//! Slow clients and tokens per connection, under low limits.

use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::sync::Arc;
use std::time::Duration;

use roost_harness::amqp::Peer;
use roost_harness::{DevNode, from_now, until};
use roost_model::ErrorCode;
use rustls::{ClientConnection, StreamOwned};

use crate::fixture::{
    RawMqtt, TestCluster, WAIT_TIMEOUT, assert_closed, assert_error_body, send_without_reading,
};

const TIMEOUT: Duration = Duration::from_secs(30);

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
    let token = hub.owner().token(&[], from_now(TIMEOUT * 10));

    println!("an incomplete body times out");
    let request = format!(
        "PUT /devices/slow HTTP/1.1\r\nHost: {}\r\nAuthorization: {token}\r\n\
         Content-Type: application/json\r\nContent-Length: 2\r\n\r\n{{",
        node.address
    );
    let response = exchange(&hub, &node, &request);
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    let code = ErrorCode::RequestTimedOut;
    assert!(head.starts_with("HTTP/1.1 400 "), "{head}");
    let header = format!("iothub-errorcode: {}", code.name()).to_ascii_lowercase();
    assert!(head.to_ascii_lowercase().contains(&header), "{head}");
    assert_error_body("a slow body", body, code.name(), code.number().into());

    println!("an incomplete head is answered with 408, and counted");
    let mut late = dial(&hub, &node);
    late.write_all(b"GET /devices HTTP/1.1\r\n").unwrap();
    let mut response = [0; 12];
    late.read_exact(&mut response).unwrap();
    assert_eq!(&response, b"HTTP/1.1 408");
    drop(late);
    let refusals = "roost_http_refusals_total{reason=\"RequestTimeout\"}";
    let counted = until(
        "a refusal that is counted",
        WAIT_TIMEOUT,
        async || match hub.metric(refusals).await {
            1.0 => Ok(()),
            other => Err(format!("{other} refusals")),
        },
    );
    counted.await.unwrap();

    println!("an idle connection is closed");
    let mut silent = RawMqtt::open_with(&node, hub.trust().config()).unwrap();
    silent.expect_close().unwrap();

    println!("two tokens can be put and renewed, but a third is refused");
    let trust = hub.trust().config();
    let devices = [hub.device("token-0").await, hub.device("token-1").await];
    let mut peer = Peer::open(node.amqp_address(), Arc::clone(&trust), TIMEOUT).unwrap();
    for device in devices {
        for lifetime in [TIMEOUT, TIMEOUT * 2] {
            let token = device.password(&device.credential.key, lifetime);
            assert_eq!(peer.put_token(&token).unwrap(), 200);
        }
    }
    let (status, description) = peer.put_token_told(&token).unwrap();
    let code = ErrorCode::IotHubMaxCbsTokenExceeded;
    assert_eq!(status, i64::from(code.http_status()));
    assert!(description.starts_with(code.name()), "{description}");

    println!("only an unauthenticated AMQP connection is closed");
    let mut anonymous = Peer::open(node.amqp_address(), trust, TIMEOUT).unwrap();
    anonymous.attach_cbs().unwrap();
    assert_closed(anonymous, "nobody", "amqp:connection:forced");
    let (status, _) = peer.put_token_told(&token).unwrap();
    assert_eq!(
        status,
        i64::from(code.http_status()),
        "the connection is still open"
    );

    println!("it is closed even if its client does not read");
    let mut stalled = Peer::open(node.amqp_address(), hub.trust().config(), TIMEOUT).unwrap();
    stalled.attach_cbs().unwrap();
    if let Err(closed) = send_without_reading(&mut stalled) {
        // The timeout can expire before the socket buffers are full.
        let kinds = [ErrorKind::BrokenPipe, ErrorKind::ConnectionReset];
        assert!(kinds.contains(&closed.kind()), "{closed}");
    }
    let open = "roost_amqp_connections{transport=\"amqp\"}";
    let dropped = until("the connection to close", WAIT_TIMEOUT, async || match hub
        .metric(open)
        .await
    {
        1.0 => Ok(()),
        other => Err(format!("{other} connections are open")),
    });
    dropped.await.unwrap();
}

/// Connects to the HTTPS port.
fn dial(hub: &TestCluster, node: &DevNode) -> StreamOwned<ClientConnection, TcpStream> {
    let socket = TcpStream::connect(node.https_address()).unwrap();
    socket.set_read_timeout(Some(TIMEOUT)).unwrap();
    let name = std::net::IpAddr::from(node.address).into();
    let tls = ClientConnection::new(hub.trust().config(), name).unwrap();
    StreamOwned::new(tls, socket)
}

/// Sends exactly `request` to the HTTPS port and returns the response.
fn exchange(hub: &TestCluster, node: &DevNode, request: &str) -> String {
    let mut stream = dial(hub, node);
    stream.write_all(request.as_bytes()).unwrap();
    stream.flush().unwrap();
    let mut response = Vec::new();
    let complete_response = |response: &[u8]| {
        let text = String::from_utf8_lossy(response).into_owned();
        let (_, body) = text.split_once("\r\n\r\n")?;
        let _: serde_json::Value = serde_json::from_str(body).ok()?;
        Some(text)
    };
    let mut part = [0; 4096];
    loop {
        if let Some(text) = complete_response(&response) {
            return text;
        }
        let count = stream.read(&mut part).expect("the hub answers");
        assert!(
            count > 0,
            "closed after {}",
            String::from_utf8_lossy(&response)
        );
        response.extend_from_slice(&part[..count]);
    }
}
