//! In-memory handshakes with clients that reject the server or are incompatible with it.

use std::sync::Arc;

use rcgen::{CertificateParams, KeyPair, date_time_ymd};
use rustls::crypto::CryptoProvider;
use rustls::crypto::ring::{cipher_suite, default_provider};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, ClientConnection, RootCertStore, ServerConfig, ServerConnection};

use super::*;

struct Server {
    config: Arc<ServerConfig>,
    certificate: CertificateDer<'static>,
}

fn server(params: CertificateParams) -> Server {
    let key = KeyPair::generate().unwrap();
    let certificate = params.self_signed(&key).unwrap().der().clone();
    let key = PrivateKeyDer::try_from(key.serialize_der()).unwrap();
    let config = ServerConfig::builder_with_provider(Arc::new(default_provider()))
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

fn named() -> CertificateParams {
    CertificateParams::new(vec!["hub".to_owned()]).unwrap()
}

/// Returns the logged failure reason for a client that dials `name` and trusts `authority`.
fn failure(
    server: &Server,
    provider: CryptoProvider,
    authority: &CertificateDer<'static>,
    name: &'static str,
) -> String {
    let mut roots = RootCertStore::empty();
    roots.add(authority.clone()).unwrap();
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
        let opening = *opening.get_or_insert_with(|| Opening::read(&bytes));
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
        assert!(client.wants_write(), "the handshake succeeds");
    }
}

#[test]
fn an_rsa_only_client_is_logged_with_the_remedy() {
    let server = server(named());
    let rsa_only = CryptoProvider {
        cipher_suites: vec![cipher_suite::TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256],
        ..default_provider()
    };
    let told = failure(&server, rsa_only, &server.certificate, "hub");
    assert!(
        told.starts_with("the client accepts RSA certificates only"),
        "{told}"
    );
    assert!(told.contains("roost pki issue server --rsa"), "{told}");
}

#[test]
fn a_rejected_certificate_is_logged_with_the_reason() {
    let good = server(named());
    let stranger = server(named()).certificate;
    let told = failure(&good, default_provider(), &stranger, "hub");
    assert!(told.contains("does not trust the CA"), "{told}");
    let told = failure(&good, default_provider(), &good.certificate, "other");
    assert!(told.contains("the name that the client dials"), "{told}");
    let mut params = named();
    params.not_after = date_time_ymd(1999, 1, 1);
    let expired = server(params);
    let told = failure(&expired, default_provider(), &expired.certificate, "hub");
    assert!(told.contains("expired or not yet valid"), "{told}");
}

#[test]
fn another_protocol_than_tls_is_named() {
    let error = io::Error::new(
        ErrorKind::InvalidData,
        Error::InvalidMessage(rustls::InvalidMessage::InvalidContentType),
    );
    for (bytes, word) in [
        (b"PROXY TCP4 127.0.0.1".as_slice(), "`proxy.from`"),
        (b"\x10\x0e\0\x04MQTT\x04\x02", "speaks MQTT without TLS"),
        (b"GET / HTTP/1.1\r\n", "speaks HTTP without TLS"),
        (b"hello", "does not speak TLS"),
    ] {
        let arrival = Arrival {
            client: "192.0.2.1:1".parse().unwrap(),
            opening: Opening::read(bytes),
        };
        let told = arrival.failure(&error);
        assert!(told.contains(word), "{told}");
    }
}

#[test]
fn an_old_version_of_tls_is_named() {
    let arrival = Arrival {
        client: "192.0.2.1:1".parse().unwrap(),
        opening: Opening::read(b"\x16\x03\x01\0\x40\x01\0\0\x3c\x03\x01"),
    };
    let error = Error::PeerIncompatible(PeerIncompatible::Tls12NotOffered);
    let told = arrival.failure(&io::Error::new(ErrorKind::InvalidData, error));
    assert!(told.contains("TLS 1.0 or 1.1 only"), "{told}");
}
