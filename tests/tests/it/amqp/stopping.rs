//! How connections end. Java clients notice an end of TCP, but not a `close_notify` without a `close` frame.

use std::io::{ErrorKind, Read as _, Write as _};
use std::net::{IpAddr, TcpStream};

use bytes::{BufMut as _, BytesMut};
use roost_amqp::codec::performative::Close;
use roost_amqp::codec::{Encode, Role};
use roost_harness::amqp::{AMQP_HEADER, Heard, Peer, Wire, frames};
use rustls::{ClientConnection, StreamOwned};
use tokio_tungstenite::tungstenite::{self, Message, WebSocket, protocol};

use super::outages::await_frame;
use crate::fixture::{
    RawAmqp, TELEMETRY, TestCluster, WAIT_TIMEOUT, assert_dropped, send_telemetry,
    telemetry_address,
};

type TlsStream = StreamOwned<ClientConnection, TcpStream>;
type Socket = WebSocket<TlsStream>;

const UPGRADE: &[u8] = b"GET /$iothub/websocket HTTP/1.1\r\nHost: hub\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\
    Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: x3JJHMbDL1EzLkh9GBhXDw==\r\n\
    Sec-WebSocket-Protocol: AMQPWSB10\r\n\r\n";

fn frame(body: &impl Encode) -> Message {
    let body = body.to_bytes();
    let mut frame = BytesMut::new();
    frame.put_u32(8 + body.len() as u32);
    frame.put_slice(&[2, 0, 0, 0]);
    frame.put_slice(&body);
    Message::Binary(frame.freeze())
}

/// Completes a TLS handshake with the HTTPS listener.
fn connect_https(hub: &TestCluster) -> TlsStream {
    let node = hub.node(1);
    let socket = TcpStream::connect(node.https_address()).unwrap();
    socket.set_read_timeout(Some(WAIT_TIMEOUT.limit)).unwrap();
    let name = IpAddr::from(node.address).into();
    let tls = ClientConnection::new(hub.trust().config(), name).unwrap();
    let mut stream = StreamOwned::new(tls, socket);
    stream.conn.complete_io(&mut stream.sock).unwrap();
    stream
}

/// Opens an AMQP connection over WebSocket.
fn open_web_socket(hub: &TestCluster) -> Socket {
    let mut stream = connect_https(hub);
    stream.write_all(UPGRADE).unwrap();
    let mut response = Vec::new();
    while !response.ends_with(b"\r\n\r\n") {
        let mut byte = [0];
        stream.read_exact(&mut byte).unwrap();
        response.extend(byte);
    }
    assert!(response.starts_with(b"HTTP/1.1 101"));
    let mut socket = WebSocket::from_raw_socket(stream, protocol::Role::Client, None);
    socket.send(Message::binary(AMQP_HEADER.to_vec())).unwrap();
    socket.send(frame(&frames::open())).unwrap();
    assert!(socket.read().unwrap().is_binary());
    socket
}

/// Returns the first thing that is not a binary message.
fn ending(socket: &mut Socket) -> tungstenite::Result<Message> {
    let mut messages = std::iter::repeat_with(|| socket.read());
    messages
        .find(|message| !matches!(message, Ok(Message::Binary(_))))
        .unwrap()
}

#[tokio::test]
async fn a_stopping_node_drops_connections_and_a_close_frame_ends_them_properly() {
    let hub = TestCluster::start("amqp-stopping", 1, &[]).await;

    let mut closing = RawAmqp::open_at(&hub, 1);
    closing.say(&Close { error: None }).unwrap();
    assert_eq!(closing.farewell().unwrap().what, "close");
    assert!(closing.hear().unwrap().is_none());
    assert!(closing.wire.has_close_notify());

    let mut closing = open_web_socket(&hub);
    closing.send(frame(&Close { error: None })).unwrap();
    assert!(ending(&mut closing).unwrap().is_close());

    let device = hub.device("stopping").await;
    let mut peer = RawAmqp::open_at(&hub, 1);
    assert_eq!(peer.put_token(&device.credential.token()).unwrap(), 200);
    let attach = frames::attach(TELEMETRY, Role::Sender, &telemetry_address(&device));
    peer.attached(&attach).unwrap();
    send_telemetry(&mut peer, b"before the stop");
    let mut socket = open_web_socket(&hub);
    hub.stop(1);

    assert_dropped(&mut peer, "over TCP");
    let end = ending(&mut socket);
    assert!(end.is_err(), "{end:?}");
    // After a `close_notify`, this would be a normal end of the stream.
    let error = socket.get_mut().read(&mut [0]).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::UnexpectedEof);
}

/// Returns all that the hub sends, and whether a `close_notify` follows it.
fn read_to_end(mut stream: TlsStream) -> (String, bool) {
    let mut received = Vec::new();
    let end = stream.read_to_end(&mut received);
    if let Err(error) = &end {
        assert_eq!(error.kind(), ErrorKind::UnexpectedEof);
    }
    (String::from_utf8(received).unwrap(), end.is_ok())
}

#[tokio::test]
async fn a_web_socket_that_cannot_be_served_now_is_dropped() {
    let hub = TestCluster::start("amqp-stopping-upgrade", 1, &[]).await;
    let mut plain = connect_https(&hub);
    let request = b"GET /devices HTTP/1.1\r\nHost: hub\r\nConnection: close\r\n\r\n";
    plain.write_all(request).unwrap();
    let (response, has_close_notify) = read_to_end(plain);
    assert!(response.starts_with("HTTP/1.1 4") && has_close_notify);

    let early = connect_https(&hub);
    std::fs::remove_file(hub.folder().join("node-1/amqp.sock")).unwrap();
    let mut refused = connect_https(&hub);
    refused.write_all(UPGRADE).unwrap();
    let (response, has_close_notify) = read_to_end(refused);
    assert!(response.starts_with("HTTP/1.1 503") && response.ends_with('}'));
    assert!(!has_close_notify);

    hub.stop(1);
    assert_eq!(read_to_end(early), (String::new(), false));
}

/// Exchanges the protocol headers, as the C# SDK does before it sends `open`.
fn exchange_headers(hub: &TestCluster) -> Peer {
    let address = hub.node(1).amqp_address();
    let mut wire = Wire::connect(address, hub.trust().config(), WAIT_TIMEOUT.limit).unwrap();
    wire.queue(&AMQP_HEADER);
    wire.flush().unwrap();
    assert_eq!(wire.receive().unwrap(), Some(Heard::Header(AMQP_HEADER)));
    Peer::on(wire)
}

#[tokio::test]
async fn a_draining_node_answers_open_before_it_drops_a_connection() {
    let hub = TestCluster::start("amqp-stopping-early", 1, &[]).await;
    let mut opening = exchange_headers(&hub);
    let mut silent = exchange_headers(&hub);
    let open = [(); 8].map(|()| RawAmqp::open_at(&hub, 1));
    hub.stop(1);
    for mut peer in open {
        assert_dropped(&mut peer, "an open connection");
    }
    opening.say(&frames::open()).unwrap();
    await_frame(&mut opening, "open");
    assert_dropped(&mut opening, "after open");
    assert_dropped(&mut silent, "a client that never opens");
}

#[tokio::test]
async fn a_connection_beyond_the_limit_of_a_node_waits_for_its_open() {
    let hub = TestCluster::start("amqp-overload", 1, &[("AMQP__MAX_CONNECTIONS", "2")]).await;
    // The listener for WebSockets holds the second slot.
    let first = RawAmqp::open_at(&hub, 1);
    let address = hub.node(1).amqp_address();
    std::thread::scope(|scope| {
        for _ in 0..8 {
            let tls = hub.trust().config();
            scope.spawn(move || drop(Peer::open(address, tls, WAIT_TIMEOUT.limit).unwrap()));
        }
        drop(first);
    });
}
