//! The protocol header, SASL and the handshake timeout.

use std::io::{ErrorKind, Read as _, Write as _};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use bytes::Bytes;
use roost_amqp::codec::sasl::{SaslCode, SaslInit, SaslMechanisms, SaslOutcome};
use roost_harness::DevNode;
use roost_harness::amqp::{AMQP_HEADER, Heard, SASL_HEADER, Wire, frames};
use roost_model::SymmetricKey;

use super::Canary;
use crate::fixture::{RawAmqp, TestDevice, node};

/// The default of `amqp.handshake_timeout`.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(30);

#[tokio::test]
async fn an_invalid_protocol_header_is_answered_with_the_supported_one() {
    let canary = Canary::at(0, "header").await;
    let tls_within = *b"AMQP\x02\x01\x00\x00";
    let version_0_9_1 = *b"AMQP\x00\x00\x09\x01";
    for (case, bytes) in [
        ("zeros", &[0; 8][..]),
        ("HTTP", b"GET / HTTP/1.1\r\nHost: hub\r\n\r\n"),
        ("MQTT", b"\x10\x20\x00\x04MQTT\x04\x02\x00\x3c"),
        ("TLS within TLS", &tls_within),
        ("AMQP 0-9-1", &version_0_9_1),
    ] {
        let mut wire = RawAmqp::dial(node(0));
        wire.queue(bytes);
        wire.flush().unwrap();
        let header = wire.receive().unwrap();
        assert_eq!(header, Some(Heard::Header(AMQP_HEADER)), "{case}");
        assert_eq!(wire.receive().unwrap(), None, "{case}");
    }
    canary.assert_unaffected().await;
}

/// Exchanges SASL headers and reads the offered mechanisms.
pub(super) fn begin_sasl(node: &DevNode) -> Wire {
    sasl_on(RawAmqp::dial(node))
}

pub(super) fn sasl_on(mut wire: Wire) -> Wire {
    wire.queue(&SASL_HEADER);
    wire.flush().unwrap();
    let header = wire.receive().unwrap();
    assert_eq!(header, Some(Heard::Header(SASL_HEADER)));
    let offered: SaslMechanisms = wire.receive().unwrap().unwrap().sasl().unwrap();
    for mechanism in ["MSSBCBS", "PLAIN", "ANONYMOUS", "EXTERNAL"] {
        assert!(offered.sasl_server_mechanisms.contains(mechanism));
    }
    wire
}

pub(super) fn plain(authcid: &str, password: &str) -> SaslInit {
    init("PLAIN", format!("\0{authcid}\0{password}").into())
}

pub(super) fn init(mechanism: &'static str, response: Bytes) -> SaslInit {
    SaslInit {
        mechanism: mechanism.into(),
        initial_response: Some(response),
        hostname: None,
    }
}

pub(super) fn outcome(wire: &mut Wire) -> Option<SaslCode> {
    let received = wire.receive().unwrap()?;
    Some(received.sasl::<SaslOutcome>().unwrap().code)
}

#[tokio::test]
async fn invalid_credentials_fail_sasl() {
    let canary = Canary::at(1, "sasl").await;
    let device = TestDevice::create("amqp-sasl").await;
    let token = device.credential.token();
    let unsigned = token.replace("sig=", "sig=AAAA");
    let other_key = SymmetricKey::from_base64("d3Jvbmcga2V5IHdyb25nIGtleQ==").unwrap();
    let forged = device.password(&other_key, HANDSHAKE_TIMEOUT);
    for (case, init) in [
        ("unknown mechanism", init("SCRAM-SHA-256", "n,,n=x".into())),
        ("lower case", init("plain", "\0a\0b".into())),
        ("no separators", init("PLAIN", "just a word".into())),
        (
            "no text",
            init("PLAIN", Bytes::from_static(b"\0\xff\0\xff")),
        ),
        ("wrong key", plain("iothubowner", "d3Jvbmcga2V5")),
        ("no key", plain("iothubowner", "")),
        ("unknown policy", plain("nobody", "d3Jvbmcga2V5")),
        (
            "wrong policy token",
            plain(
                "iothubowner@sas.root.hub",
                "SharedAccessSignature sr=hub&sig=AAAA&se=9999999999&skn=iothubowner",
            ),
        ),
        (
            "broken token",
            plain("x@sas.hub", &unsigned.replace("sr=", "rs=")),
        ),
        ("another key's token", plain("x@sas.hub", &forged)),
        ("no certificate", init("EXTERNAL", Bytes::new())),
    ] {
        let mut wire = begin_sasl(node(1));
        wire.queue_sasl(&init);
        // The server must ignore frames that are pipelined after a failed authentication.
        wire.queue(&AMQP_HEADER);
        wire.queue_frame(0, &frames::open(), &[]);
        wire.flush().unwrap();
        assert_eq!(outcome(&mut wire), Some(SaslCode::Auth), "{case}");
        assert_eq!(wire.receive().unwrap(), None, "{case}");
    }
    canary.assert_unaffected().await;
}

#[tokio::test]
async fn sasl_cannot_be_repeated_or_abandoned() {
    let canary = Canary::at(2, "layers").await;
    // AMQP in place of SASL.
    let mut wire = begin_sasl(node(2));
    wire.queue_frame(0, &frames::open(), &[]);
    wire.flush().unwrap();
    assert_eq!(outcome(&mut wire), Some(SaslCode::Auth));
    assert_eq!(wire.receive().unwrap(), None);
    // SASL after SASL.
    let mut wire = begin_sasl(node(2));
    wire.queue_sasl(&init("ANONYMOUS", Bytes::new()));
    wire.queue(&SASL_HEADER);
    wire.flush().unwrap();
    assert_eq!(outcome(&mut wire), Some(SaslCode::Ok));
    let header = wire.receive().unwrap();
    assert_eq!(header, Some(Heard::Header(AMQP_HEADER)));
    assert_eq!(wire.receive().unwrap(), None);
    // An oversized SASL frame.
    let mut wire = begin_sasl(node(2));
    wire.queue_sasl(&init("PLAIN", vec![b'x'; 5_000].into()));
    wire.flush().unwrap();
    assert_eq!(wire.receive().unwrap(), None);
    canary.assert_unaffected().await;
}

/// Sends bytes one at a time, which must not extend the handshake timeout.
fn send_bytewise(wire: &mut Wire, bytes: &[u8]) {
    for byte in bytes {
        wire.queue(&[*byte]);
        wire.flush().unwrap();
    }
}

#[tokio::test]
async fn an_incomplete_handshake_times_out() {
    let canary = Canary::at(0, "slow").await;
    let started = Instant::now();
    let timeout = HANDSHAKE_TIMEOUT * 4;
    let dial = || RawAmqp::dial_with(node(0), timeout);
    let mut without_tls = TcpStream::connect(node(0).amqp_address()).unwrap();
    without_tls.set_read_timeout(Some(timeout)).unwrap();
    without_tls.write_all(b"\x16\x03\x01").unwrap();
    let mut silent = dial();
    silent.queue(b"AM");
    silent.flush().unwrap();
    let mut undecided = dial();
    undecided.queue(&SASL_HEADER);
    undecided.flush().unwrap();
    let mut dripping = dial();
    send_bytewise(&mut dripping, &AMQP_HEADER);
    send_bytewise(&mut dripping, &[0, 0, 0, 100, 2, 0, 0, 0, 0x00, 0x53, 0x10]);
    let mut alive = dial();
    alive.queue(&AMQP_HEADER);
    // Heartbeats do not count as an open frame.
    alive.queue(&[0, 0, 0, 8, 2, 0, 0, 0].repeat(100));
    alive.flush().unwrap();

    for (case, mut wire) in [
        ("silent", silent),
        ("undecided", undecided),
        ("dripping", dripping),
        ("alive", alive),
    ] {
        while let Some(received) = wire.receive().unwrap_or_else(|e| panic!("{case}: {e:#}")) {
            let is_frame = matches!(received, Heard::Frame { .. });
            assert!(!is_frame, "{case}: {received:?}");
        }
    }
    let ended = without_tls
        .read(&mut [0; 100])
        .map_err(|error| error.kind());
    assert!(
        matches!(ended, Ok(0) | Err(ErrorKind::ConnectionReset)),
        "{ended:?}"
    );
    assert!(
        started.elapsed() >= HANDSHAKE_TIMEOUT,
        "{:?}",
        started.elapsed()
    );
    canary.assert_unaffected().await;
}
