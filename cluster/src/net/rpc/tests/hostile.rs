//! Peers that violate the protocol.

use proptest::prelude::*;
use proptest::test_runner::TestRunner;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::*;
use crate::net::rpc::frame::{Frame, FrameKind};
use crate::net::rpc::handshake::{Established, HandshakeError, initiate_handshake};
use crate::net::rpc::hello::{Hello, Lane, MIN_WINDOW};
use crate::net::transport::memory::MemoryTransport;

const X: NodeId = NodeId(13);

fn hello() -> Hello {
    let lane = Lane::Control;
    let cluster = options().cluster;
    Hello {
        node: X,
        incarnation: Incarnation(5),
        lane,
        window: MIN_WINDOW,
        cluster,
        identity: crate::net::rpc::ClusterIdentity::unformed(),
        standing: Default::default(),
    }
}

/// A node that answers calls and never reads its streams.
struct Fixture {
    _network: Network,
    hostile: MemoryTransport,
}

fn fixture() -> Fixture {
    let net = MemoryNetwork::new();
    let network = memory_node(&net, B, options()).echo();
    Fixture {
        _network: network,
        hostile: net.bind(X, address(X)),
    }
}

impl Fixture {
    async fn try_handshake(&self, hello: &Hello) -> Result<Established, HandshakeError> {
        let stream = self.hostile.dial(B, &address(B)).await.unwrap();
        with_timeout(initiate_handshake(stream, B, hello)).await
    }

    /// Sends bytes after a proper hello; returns once the node has closed the connection.
    async fn assert_closed_after(&self, bytes: &[u8]) {
        let mut established = self.try_handshake(&hello()).await.ok().unwrap();
        // The node may close the connection before it has read everything.
        let _ = established.io.write_all(bytes).await;
        let mut rest = Vec::new();
        let _ = with_timeout(established.io.read_to_end(&mut rest)).await;
    }

    async fn assert_accepts_connections(&self) {
        self.try_handshake(&hello()).await.ok().unwrap();
    }
}

fn bytes(frames: &[Frame]) -> Vec<u8> {
    frames
        .iter()
        .flat_map(|frame| [&frame.head()[..], &frame.payload].concat())
        .collect()
}

fn frame(kind: FrameKind, detail: u8, id: u64, payload: &[u8]) -> Frame {
    Frame::new(kind, detail, id, Bytes::copy_from_slice(payload))
}

#[tokio::test]
async fn every_protocol_violation_closes_the_connection() {
    use FrameKind::{Call, Credit, Data, Finish, Goodbye, Hello, Open, Reply, Reset};
    let fixture = fixture();
    let open = |id| frame(Open, 0, id, b"");
    let cases: Vec<Vec<u8>> = vec![
        vec![0; 4],
        vec![0xff; 40],
        [10u32.to_le_bytes().to_vec(), vec![77; 10]].concat(),
        bytes(&[frame(Hello, 0, 0, b"")]),
        bytes(&[frame(Goodbye, 0, 0, b"")]),
        bytes(&[frame(Reply, 0, 1, b"")]),
        bytes(&[frame(Data, 0, 1, b"never opened")]),
        bytes(&[frame(Credit, 0, 1, b"")]),
        bytes(&[frame(Credit, 0, 1, &[1, 0, 0, 0])]),
        bytes(&[open(2), open(1)]),
        bytes(&[open(0)]),
        bytes(&[open(1), open(1)]),
        bytes(&[open(1), frame(Finish, 0, 1, b""), frame(Data, 0, 1, b"")]),
        bytes(&[open(1), frame(Finish, 0, 1, b""), frame(Reset, 0, 1, b"")]),
        bytes(&[open(1), frame(Credit, 0, 1, &u32::MAX.to_le_bytes())]),
        bytes(&[
            open(1),
            frame(Data, 0, 1, &vec![0; 900_000]),
            frame(Data, 0, 1, &vec![0; 900_000]),
            frame(Data, 0, 1, &vec![0; 900_000]),
        ]),
    ];
    for case in &cases {
        fixture.assert_closed_after(case).await;
    }
    fixture.assert_accepts_connections().await;
    fixture
        .assert_closed_after(&bytes(&[frame(Call, PANIC, 1, b"")]))
        .await;
    fixture.assert_accepts_connections().await;
}

#[tokio::test]
async fn a_refused_handshake_includes_the_reason() {
    let fixture = fixture();
    let cases = [
        (
            Hello {
                cluster: "another".into(),
                ..hello()
            },
            "another",
        ),
        (Hello { node: A, ..hello() }, "is not authenticated"),
        (Hello { node: B, ..hello() }, "is not authenticated"),
    ];
    for (hello, expected) in cases {
        match fixture.try_handshake(&hello).await {
            Err(HandshakeError::Refused(reason)) => {
                assert!(reason.contains(expected), "{reason}");
            }
            other => panic!("{:?}", other.err()),
        }
    }
    let _newer = fixture.try_handshake(&hello()).await.ok().unwrap();
    let older = Hello {
        incarnation: Incarnation(4),
        ..hello()
    };
    match fixture.try_handshake(&older).await {
        Err(HandshakeError::Refused(reason)) => assert!(reason.contains("newer"), "{reason}"),
        other => panic!("{:?}", other.err()),
    }
}

#[tokio::test]
async fn a_newer_connection_of_a_peer_replaces_the_older_one() {
    let fixture = fixture();
    let mut older = fixture.try_handshake(&hello()).await.ok().unwrap();
    let _newer = fixture.try_handshake(&hello()).await.ok().unwrap();
    let mut rest = Vec::new();
    let _ = with_timeout(older.io.read_to_end(&mut rest)).await;
}

#[tokio::test]
async fn another_version_of_the_protocol_is_refused_with_a_reason() {
    let fixture = fixture();
    let stream = fixture.hostile.dial(B, &address(B)).await.unwrap();
    let mut io = stream.into_io();
    let mut hello = hello().encode().to_vec();
    hello[4] = 200;
    let hello = Frame::new(FrameKind::Hello, 0, 0, hello.into());
    io.write_all(&bytes(&[hello])).await.unwrap();
    let mut response = Vec::new();
    with_timeout(io.read_to_end(&mut response)).await.unwrap();
    assert!(String::from_utf8_lossy(&response).contains("version 200"));
}

#[test]
fn random_frames_never_bring_the_node_down() {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    let fixture = runtime.block_on(async { fixture() });
    let any_frame = (
        0u8..14,
        any::<u8>(),
        0u64..4,
        prop::collection::vec(any::<u8>(), 0..40),
    );
    let frames = prop::collection::vec(any_frame, 1..30);
    let mut runner = TestRunner::new(ProptestConfig::with_cases(300));
    let outcome = runner.run(&frames, |frames| {
        runtime.block_on(async {
            let mut wire = Vec::new();
            for (kind, detail, id, payload) in frames {
                wire.extend_from_slice(&(10 + payload.len() as u32).to_le_bytes());
                // Avoid the kind that makes the acceptor panic; a separate test covers it.
                wire.extend_from_slice(&[kind, detail & 63]);
                wire.extend_from_slice(&id.to_le_bytes());
                wire.extend_from_slice(&payload);
            }
            // End with an invalid frame, so that every case closes the connection.
            wire.extend_from_slice(&[0; 4]);
            fixture.assert_closed_after(&wire).await;
        });
        Ok(())
    });
    outcome.unwrap();
    runtime.block_on(fixture.assert_accepts_connections());
}
