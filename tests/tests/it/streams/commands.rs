//! `roost tunnel` and `roost agent`, with each other and with Azure-style peers.

use std::net::SocketAddr;
use std::process::Stdio;
use std::time::Duration;

use futures::SinkExt as _;
use futures::future::join_all;
use reqwest::Method;
use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::Command;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::Message;

use super::ends::{self, Running, assert_echoes, assert_reset, connect_to_echo, echo_server};
use super::protocol::online;
use super::raw::{Ticket, assert_closed, receive};
use crate::cli::roost as output_of;
use crate::fixture::{
    Publish, TestCertificate, TestDevice, WAIT_TIMEOUT, file, node, owner, scratch,
};
use crate::security::authorities::with_ca;

pub(super) fn roost(line: &str) -> Command {
    ends::roost(file().ca.parent().unwrap(), line)
}

pub(super) fn agent_of(device: &TestDevice, options: &str) -> Command {
    let mut command = roost(&format!("agent {options}"));
    command.env(
        "ROOST_CONNECTION_STRING",
        device.credential.connection_string(),
    );
    command
}

async fn assert_fails(mut command: Command, cause: &str) {
    let output = command.stdin(Stdio::null()).output().await.unwrap();
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(
        !output.status.success() && error.contains(cause),
        "{output:?}"
    );
    assert!(output.stdout.is_empty(), "{output:?}");
}

async fn streams_of(target: &str) -> Vec<Value> {
    let all: Vec<Value> =
        serde_json::from_str(&output_of(&["tunnel", "list", "--json"]).await).unwrap();
    all.into_iter()
        .filter(|one| one["target"] == target)
        .collect()
}

#[tokio::test]
async fn connections_share_a_tunnel_and_none_holds_up_another() {
    let device = TestDevice::create("tunnel-many").await;
    let echo = echo_server().await;
    let mut application = device.attach(node(0));
    let options = format!("--allow echo={echo} --via {}", node(1).address);
    let _agent = Running::agent(&mut agent_of(&device, &options)).await;
    let tunnel = Running::start(&mut roost("tunnel tunnel-many --port 0:echo"));
    let port = tunnel.port_to("echo").await;

    println!("one client writes and never reads");
    let mut stalled = connect_to_echo(port).await;
    let block = vec![7; 1 << 20];
    let mut sent = 0;
    while timeout(Duration::from_secs(1), stalled.write_all(&block))
        .await
        .is_ok()
    {
        sent += 1;
        assert!(sent < 200, "the tunnel reads without bound");
    }
    join_all((0..19_u8).map(async |number| {
        let mut socket = TcpStream::connect(port).await.unwrap();
        let sent = vec![number; 200_000];
        let (mut reader, mut writer) = socket.split();
        let mut echoed = Vec::new();
        let send = async {
            writer.write_all(&sent).await?;
            writer.shutdown().await
        };
        tokio::try_join!(send, reader.read_to_end(&mut echoed)).unwrap();
        assert!(echoed == [&sent[..], b"."].concat(), "connection {number}");
    }))
    .await;
    assert_eq!(streams_of("tunnel-many/roost-agent").await.len(), 1);

    println!("the application's session and the agent's leave each other alone");
    application.send(&Publish::new(&device.topic(), "still here").bytes());
    application.expect_ack(1).unwrap();
    let _application = device.attach(node(2));

    println!("the 65th connection gets a second tunnel");
    drop(stalled);
    let mut open = join_all((0..65).map(|_| connect_to_echo(port))).await;
    let streams = streams_of("tunnel-many/roost-agent").await;
    assert_eq!(streams.len(), 2);
    for stream in streams {
        let id = stream["id"].as_str().unwrap();
        assert!(output_of(&["tunnel", "list"]).await.contains(id));
        output_of(&["tunnel", "close", id]).await;
    }
    join_all(open.iter_mut().map(assert_reset)).await;
    tunnel
        .line_with("the tunnel has ended: closed by an operator")
        .await;
    connect_to_echo(port).await;
}

#[tokio::test]
async fn an_aborted_download_ends_at_the_device_too() {
    let device = TestDevice::create("tunnel-abort").await;
    let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let allow = format!("--allow file={}", server.local_addr().unwrap());
    let _agent = Running::agent(&mut agent_of(&device, &allow)).await;
    let tunnel = Running::start(&mut roost("tunnel tunnel-abort --port 0:file"));
    let mut client = TcpStream::connect(tunnel.port_to("file").await)
        .await
        .unwrap();
    client.shutdown().await.unwrap();
    let (mut served, _) = timeout(WAIT_TIMEOUT.limit, server.accept())
        .await
        .unwrap()
        .unwrap();
    assert_eq!(served.read(&mut [0]).await.unwrap(), 0);
    served.write_u8(1).await.unwrap();
    assert_eq!(client.read_u8().await.unwrap(), 1);
    drop(client);
    let mut endless = tokio::io::repeat(0);
    let written = timeout(
        WAIT_TIMEOUT.limit,
        tokio::io::copy(&mut endless, &mut served),
    )
    .await;
    written
        .expect("the server's write fails in time")
        .unwrap_err();
}

#[tokio::test]
async fn input_continues_after_a_half_close_and_killing_the_agent_resets_the_connection() {
    let device = TestDevice::create("tunnel-cut").await;
    let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let options = format!("--allow sink={}", server.local_addr().unwrap());
    let agent = Running::agent(&mut agent_of(&device, &options)).await;
    let mut command = roost("tunnel tunnel-cut --stdio sink");
    let mut piped = command.stdin(Stdio::piped()).spawn().unwrap();
    let mut input = piped.stdin.take().unwrap();
    tokio::spawn(async move { input.write_all(&vec![7; 5_000_000]).await });
    let (mut served, _) = server.accept().await.unwrap();
    served.shutdown().await.unwrap();
    assert_eq!(
        served.read_to_end(&mut Vec::new()).await.unwrap(),
        5_000_000
    );

    let mut piped = command.spawn().unwrap();
    piped.stdin.as_mut().unwrap().write_u8(1).await.unwrap();
    let (mut served, _) = server.accept().await.unwrap();
    served.read_u8().await.unwrap();
    drop(agent);
    assert_reset(&mut served).await;
}

#[tokio::test]
async fn an_unreachable_target_is_refused_with_its_cause() {
    let device = TestDevice::create("tunnel-refused").await;
    let stdio = |target: &str| {
        roost(&format!(
            "tunnel tunnel-refused --connect-timeout 0s --stdio {target}"
        ))
    };
    assert_fails(
        roost("tunnel tunnel-nobody --stdio 22"),
        "tunnel-nobody is not registered",
    )
    .await;
    assert_fails(stdio("22"), "is `roost agent` running").await;
    assert_fails(roost("agent --allow 22"), "--connection-string").await;
    assert_fails(
        agent_of(&device, "--allow a=1 --allow a=2"),
        "names a twice",
    )
    .await;
    let mut of_policy = roost("agent --allow 22");
    of_policy.env(
        "ROOST_CONNECTION_STRING",
        &file().connection_strings.service,
    );
    assert_fails(of_policy, "belongs to a policy").await;

    println!("another device's key creates no module");
    let mut impostor = TestDevice::create("tunnel-stranger").await;
    impostor.credential.identity = device.credential.identity.clone();
    Running::start(&mut agent_of(&impostor, "--allow 22"))
        .line_with("not authorized")
        .await;
    let modules: Vec<Value> = owner(0)
        .call(Method::GET, "/devices/tunnel-refused/modules", None)
        .await
        .unwrap();
    assert!(modules.is_empty());

    // Bound, so that nobody else has the port, and not listening.
    let closed = tokio::net::TcpSocket::new_v4().unwrap();
    closed.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let closed = closed
        .local_addr()
        .map(|address| (address, closed))
        .unwrap();
    let echo = echo_server().await;
    let options = format!("--allow closed={},echo={echo}", closed.0);
    let agent = Running::agent(&mut agent_of(&device, &options)).await;
    assert_fails(
        stdio(&echo.to_string()),
        "not allowed at the device; its agent allows closed, echo",
    )
    .await;
    assert_fails(stdio("closed"), "Connection refused").await;
    agent.line_with("is not allowed").await;
    let mut piped = stdio("echo")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    piped
        .stdin
        .take()
        .unwrap()
        .write_all(b"hello")
        .await
        .unwrap();
    let output = piped.wait_with_output().await.unwrap();
    assert!(
        output.status.success() && output.stdout == b"hello.",
        "{output:?}"
    );
}

#[tokio::test]
async fn a_device_without_the_agent_gets_a_stream_for_each_connection() {
    let (_, device) = online("tunnel-azure-device").await;
    let tunnel = Running::start(&mut roost("tunnel tunnel-azure-device --port 0:22"));
    let port = tunnel.port_to("22").await;
    let mut open = Vec::new();
    for number in 0..2_u8 {
        let mut client = TcpStream::connect(port).await.unwrap();
        client.write_u8(number).await.unwrap();
        let offer = device.next_offer().await;
        assert_eq!(offer.name, "22");
        device.respond(&offer, 200).await;
        let mut socket = offer.ticket.open(&owner(1)).await.unwrap();
        assert_eq!(receive(&mut socket).await, Message::binary(vec![number]));
        socket.send(Message::binary("answer")).await.unwrap();
        open.push((client, socket));
    }
    let (mut first, ended) = open.remove(0);
    let (second, mut left) = open.remove(0);
    drop((ended, second));
    let mut response = String::new();
    first.read_to_string(&mut response).await.unwrap();
    assert_eq!(response, "answer");
    assert_closed(&mut left, 1000, "").await;

    let _rejected = TcpStream::connect(port).await.unwrap();
    device.respond(&device.next_offer().await, 400).await;
    tunnel.line_with("has rejected the stream").await;
}

#[tokio::test]
async fn the_stream_of_an_azure_service_goes_to_the_named_target_or_the_first() {
    let device = TestDevice::create("tunnel-azure-service").await;
    let [first, web] = [(); 2].map(|()| std::net::TcpListener::bind("127.0.0.1:0").unwrap());
    let options = format!(
        "--allow {} --allow web={}",
        first.local_addr().unwrap(),
        web.local_addr().unwrap()
    );
    let _agent = Running::agent(&mut agent_of(&device, &options)).await;
    for (name, server) in [("web", web), ("TestStream", first)] {
        let path = format!("/twins/tunnel-azure-service/modules/roost-agent/streams/{name}");
        let response = owner(2)
            .authorized(Method::POST, &path)
            .send()
            .await
            .unwrap();
        let mut socket = Ticket::of(&response).open(&owner(2)).await.unwrap();
        socket.send(Message::binary(vec![1])).await.unwrap();
        server.set_nonblocking(true).unwrap();
        let server = TcpListener::from_std(server).unwrap();
        let (mut served, _) = timeout(WAIT_TIMEOUT.limit, server.accept())
            .await
            .unwrap()
            .unwrap();
        assert_eq!(served.read_u8().await.unwrap(), 1);
        served.write_u8(2).await.unwrap();
        drop(served);
        assert_eq!(receive(&mut socket).await, Message::binary(vec![2]));
        assert_closed(&mut socket, 1000, "").await;
    }
}

/// An agent with the device's certificate, and a connection through it.
async fn with_certificate(id: &str, certificate: &TestCertificate) -> ([Running; 2], TcpStream) {
    let pem = scratch(&format!("{id}.pem"));
    std::fs::write(&pem, &certificate.pem).unwrap();
    let echo = echo_server().await;
    let host = &file().hostname;
    let mut agent = roost(&format!(
        "agent --allow echo={echo} --device {id} --hostname {host}"
    ));
    agent
        .args(["--via", &node(1).address.to_string()])
        .env("ROOST_CA", &file().ca);
    let agent = Running::agent(agent.env("ROOST_CERTIFICATE", &pem).env("ROOST_KEY", &pem)).await;
    let tunnel = Running::start(&mut roost(&format!("tunnel {id} --port 0:echo")));
    let connection = connect_to_echo(tunnel.port_to("echo").await).await;
    ([agent, tunnel], connection)
}

#[tokio::test]
async fn an_agent_loses_its_tunnels_when_its_certificate_is_revoked() {
    let certificate = TestCertificate::self_signed("tunnel-thumbprint");
    let [_, thumbprint] = certificate.thumbprints();
    output_of(&[
        "device",
        "create",
        "tunnel-thumbprint",
        "--thumbprint",
        &thumbprint,
    ])
    .await;
    let ([agent, tunnel], mut connection) =
        with_certificate("tunnel-thumbprint", &certificate).await;
    let other = serde_json::json!({"deviceId": "tunnel-thumbprint", "authentication": {
        "type": "selfSigned", "x509Thumbprint": {"primaryThumbprint": "AB".repeat(32)}}});
    let replace = owner(0).authorized(Method::PUT, "/devices/tunnel-thumbprint");
    assert_eq!(
        replace
            .header("If-Match", "*")
            .json(&other)
            .send()
            .await
            .unwrap()
            .status(),
        200
    );
    assert_reset(&mut connection).await;
    tunnel
        .line_with("the device's credential was changed")
        .await;
    agent.line_with("not authorized").await;

    output_of(&["device", "create", "tunnel-ca", "--x509-ca"]).await;
    let mut open = None;
    with_ca("tunnel-ca", async |authority| {
        open = Some(with_certificate("tunnel-ca", &authority.issue("tunnel-ca")).await);
    })
    .await;
    let ([agent, tunnel], mut connection) = open.unwrap();
    assert_reset(&mut connection).await;
    tunnel
        .line_with("the device's credential was revoked")
        .await;
    agent.line_with("not authorized").await;
}

/// Starts a proxy that forwards every CONNECT to one node, and reports its request lines.
async fn proxy() -> (SocketAddr, mpsc::Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let (seen, requests) = mpsc::channel(64);
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            let mut client = BufReader::new(client);
            let mut head = String::new();
            while !head.ends_with("\r\n\r\n") && client.read_line(&mut head).await.unwrap() > 0 {}
            seen.try_send(head).unwrap();
            let mut hub = TcpStream::connect(node(0).https_address()).await.unwrap();
            client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
            tokio::spawn(async move { tokio::io::copy_bidirectional(&mut client, &mut hub).await });
        }
    });
    (address, requests)
}

#[tokio::test]
async fn both_ends_go_through_the_proxy_in_the_environment() {
    let device = TestDevice::create("tunnel-proxy").await;
    let echo = echo_server().await;
    let mut agent = agent_of(&device, &format!("--allow echo={echo} --via roost.local"));
    let mut tunnel = roost("tunnel tunnel-proxy --port 0:echo --via roost.local");
    let mut proxies = Vec::new();
    for command in [&mut agent, &mut tunnel] {
        let (address, requests) = proxy().await;
        command
            .env("HTTPS_PROXY", format!("http://{address}"))
            .env("ROOST_CA", &file().ca);
        proxies.push(requests);
    }
    let _agent = Running::agent(&mut agent).await;
    let tunnel = Running::start(&mut tunnel);
    assert_echoes(&mut connect_to_echo(tunnel.port_to("echo").await).await).await;
    for mut requests in proxies {
        assert!(
            requests
                .try_recv()
                .unwrap()
                .starts_with("CONNECT roost.local:443 ")
        );
    }
}
