//! In-memory handshakes with clients that reject the server or are incompatible with it.

use std::sync::Arc;

use rcgen::{CertificateParams, KeyPair, date_time_ymd};
use roost_model::x509::tls_provider;
use rustls::crypto::CryptoProvider;
use rustls::crypto::ring::cipher_suite;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, ClientConnection, RootCertStore, ServerConfig, ServerConnection};

use super::*;

struct Server {
    config: Arc<ServerConfig>,
    certificate: CertificateDer<'static>,
}

fn server(params: CertificateParams) -> Server {
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let certificate = params.self_signed(&key).unwrap().der().clone();
    let key = PrivateKeyDer::try_from(key.serialize_der()).unwrap();
    let config = ServerConfig::builder_with_provider(Arc::new(tls_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![certificate.clone()], key)
        .unwrap();
    Server {
        config: Arc::new(config),
        certificate,
    }
}

fn hub_params() -> CertificateParams {
    CertificateParams::new(vec!["hub".to_owned()]).unwrap()
}

/// Returns the logged failure reason for a client that dials `name` and trusts `ca`.
fn failure(
    server: &Server,
    provider: CryptoProvider,
    ca: &CertificateDer<'static>,
    name: &'static str,
) -> String {
    let mut roots = RootCertStore::empty();
    roots.add(ca.clone()).unwrap();
    let config = ClientConfig::builder_with_provider(Arc::new(provider))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    let mut client = ClientConnection::new(Arc::new(config), name.try_into().unwrap()).unwrap();
    let mut accepted = ServerConnection::new(Arc::clone(&server.config)).unwrap();
    let mut opening = None;
    loop {
        let mut bytes = Vec::new();
        client.write_tls(&mut bytes).unwrap();
        let opening = *opening.get_or_insert_with(|| DetectedProtocol::read(&bytes));
        accepted.read_tls(&mut bytes.as_slice()).unwrap();
        if let Err(error) = accepted.process_new_packets() {
            let client = "192.0.2.1:1".parse().unwrap();
            let error = io::Error::new(ErrorKind::InvalidData, error);
            return Arrival { client, opening }.failure(&error);
        }
        let mut bytes = Vec::new();
        accepted.write_tls(&mut bytes).unwrap();
        client.read_tls(&mut bytes.as_slice()).unwrap();
        // On an error, the client sends its alert in the next round.
        let _ = client.process_new_packets();
        assert!(client.wants_write(), "the handshake unexpectedly succeeded");
    }
}

#[test]
fn an_rsa_only_client_is_logged_with_the_remedy() {
    let server = server(hub_params());
    let rsa_only = CryptoProvider {
        cipher_suites: vec![cipher_suite::TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256],
        ..tls_provider()
    };
    let reason = failure(&server, rsa_only, &server.certificate, "hub");
    assert!(
        reason.starts_with("the client accepts RSA certificates only"),
        "{reason}"
    );
    assert!(reason.contains("roost pki issue server --rsa"), "{reason}");
}

#[test]
fn a_rejected_certificate_is_logged_with_the_reason() {
    let good = server(hub_params());
    let other_ca = server(hub_params()).certificate;
    let reason = failure(&good, tls_provider(), &other_ca, "hub");
    assert!(reason.contains("does not trust the CA"), "{reason}");
    let reason = failure(&good, tls_provider(), &good.certificate, "other");
    assert!(
        reason.contains("the name that the client dials"),
        "{reason}"
    );
    let mut params = hub_params();
    params.not_after = date_time_ymd(1999, 1, 1);
    let expired = server(params);
    let reason = failure(&expired, tls_provider(), &expired.certificate, "hub");
    assert!(reason.contains("expired or not yet valid"), "{reason}");
}

#[test]
fn the_failure_reason_names_a_plaintext_protocol() {
    let error = io::Error::new(
        ErrorKind::InvalidData,
        Error::InvalidMessage(rustls::InvalidMessage::InvalidContentType),
    );
    for (bytes, expected) in [
        (b"PROXY TCP4 127.0.0.1".as_slice(), "`proxy.from`"),
        (b"\x10\x0e\0\x04MQTT\x04\x02", "speaks MQTT without TLS"),
        (b"GET / HTTP/1.1\r\n", "speaks HTTP without TLS"),
        (b"hello", "does not speak TLS"),
    ] {
        let arrival = Arrival {
            client: "192.0.2.1:1".parse().unwrap(),
            opening: DetectedProtocol::read(bytes),
        };
        let reason = arrival.failure(&error);
        assert!(reason.contains(expected), "{reason}");
    }
}

#[test]
fn the_failure_reason_names_an_old_tls_version() {
    let arrival = Arrival {
        client: "192.0.2.1:1".parse().unwrap(),
        opening: DetectedProtocol::read(b"\x16\x03\x01\0\x40\x01\0\0\x3c\x03\x01"),
    };
    let error = Error::PeerIncompatible(PeerIncompatible::Tls12NotOffered);
    let reason = arrival.failure(&io::Error::new(ErrorKind::InvalidData, error));
    assert!(reason.contains("TLS 1.0 or 1.1 only"), "{reason}");
}
