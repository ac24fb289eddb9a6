use std::fs;
use std::time::Duration;

use rcgen::{CertificateParams, DnType, KeyPair};
use roost_model::x509::tls_provider;
use rustls::crypto::CryptoProvider;
use rustls::crypto::ring::cipher_suite;
use rustls::{ClientConfig, ClientConnection, RootCertStore, ServerConnection};

use super::*;
use crate::tls::CertificateFiles;

fn write(folder: &Path, name: &str) -> TlsSettings {
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let mut params = CertificateParams::new(vec![name.to_owned()]).unwrap();
    params.distinguished_name.push(DnType::CommonName, name);
    let certificate = params.self_signed(&key).unwrap();
    let files = TlsSettings {
        certificate: folder.join("server.pem"),
        key: folder.join("server-key.pem"),
        additional: Vec::new(),
    };
    fs::write(&files.certificate, certificate.pem()).unwrap();
    fs::write(&files.key, key.serialize_pem()).unwrap();
    files
}

fn subject(tls: &ServerTls) -> String {
    tls.current.node.load().identities[0]
        .facts
        .common_name
        .clone()
        .unwrap()
}

#[test]
fn replaced_certificate_files_are_detected_and_reloaded() {
    let folder = tempfile::tempdir().unwrap();
    let files = write(folder.path(), "old");
    let tls = files.load().unwrap();
    assert_eq!(subject(&tls), "old");
    assert!(!tls.has_changed());
    write(folder.path(), "new");
    // The clock of a file system may be too coarse to tell two writes apart.
    let later = fs::metadata(&files.key).unwrap().modified().unwrap() + Duration::from_secs(2);
    let key = fs::File::options().write(true).open(&files.key).unwrap();
    key.set_modified(later).unwrap();
    assert!(tls.has_changed());
    tls.reload().unwrap();
    assert_eq!(subject(&tls), "new");
    assert!(!tls.has_changed());
}

#[test]
fn a_certificate_for_another_host_or_past_its_end_is_a_problem() {
    let now = Timestamp(1_800_000_000_000);
    for (host, other) in [("a.example", "b.example"), ("10.0.0.1", "10.0.0.2")] {
        let folder = tempfile::tempdir().unwrap();
        let tls = write(folder.path(), host).load().unwrap();
        assert_eq!(tls.problem_for(host, now), None);
        assert!(tls.problem_for(other, now).unwrap().contains(other));
        let problem = tls.problem_for(host, Timestamp(100_000_000_000_000));
        assert!(problem.unwrap().contains("expired"));
    }
}

#[test]
fn a_failed_reload_keeps_the_old_certificate() {
    let folder = tempfile::tempdir().unwrap();
    let files = write(folder.path(), "old");
    let tls = files.load().unwrap();
    let other = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    fs::write(&files.key, other.serialize_pem()).unwrap();
    let refused = tls.reload().unwrap_err();
    assert!(matches!(refused, TlsError::Use { .. }), "{refused}");
    fs::write(&files.certificate, "nothing").unwrap();
    assert!(tls.reload().is_err());
    fs::remove_file(&files.certificate).unwrap();
    assert!(matches!(tls.reload(), Err(TlsError::Read { .. })));
    assert_eq!(subject(&tls), "old");
}

/// Made with OpenSSL; key and certificate in one file.
const RSA: &[u8] = include_bytes!("../possession/rsa.pem");

/// Returns the index of the certificate presented to a client with these cipher suites.
fn presented_index(tls: &ServerTls, cipher_suites: Vec<rustls::SupportedCipherSuite>) -> usize {
    let provider = CryptoProvider {
        cipher_suites,
        ..tls_provider()
    };
    let config = ClientConfig::builder_with_provider(Arc::new(provider))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(RootCertStore::empty())
        .with_no_client_auth();
    let mut client = ClientConnection::new(Arc::new(config), "hub".try_into().unwrap()).unwrap();
    let mut accepted = ServerConnection::new(Arc::clone(tls.config())).unwrap();
    let mut hello = Vec::new();
    client.write_tls(&mut hello).unwrap();
    accepted.read_tls(&mut hello.as_slice()).unwrap();
    accepted.process_new_packets().unwrap();
    let mut response = Vec::new();
    accepted.write_tls(&mut response).unwrap();
    // TLS 1.2 sends the certificate unencrypted.
    let identities = &tls.current.node.load().identities;
    let is_presented = |identity: &Identity| {
        let der = identity.key.cert[0].as_ref();
        response.windows(der.len()).any(|window| window == der)
    };
    identities.iter().position(is_presented).unwrap()
}

#[test]
fn each_client_gets_a_certificate_that_it_supports() {
    let folder = tempfile::tempdir().unwrap();
    let mut files = write(folder.path(), "hub");
    let rsa = folder.path().join("server-rsa.pem");
    files.additional = vec![CertificateFiles {
        certificate: rsa.clone(),
        key: rsa.clone(),
        optional: true,
    }];
    let tls = files.load().unwrap();
    assert!(
        !tls.has_changed(),
        "a missing optional file is not a change"
    );
    fs::write(&rsa, RSA).unwrap();
    assert!(tls.has_changed());
    tls.reload().unwrap();
    let for_rsa = cipher_suite::TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256;
    let for_ecdsa = cipher_suite::TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256;
    assert_eq!(presented_index(&tls, vec![for_rsa]), 1);
    assert_eq!(presented_index(&tls, vec![for_ecdsa]), 0);
    assert_eq!(presented_index(&tls, vec![for_rsa, for_ecdsa]), 0);

    files.additional[0].optional = false;
    fs::remove_file(&rsa).unwrap();
    let refused = files.load().unwrap_err().to_string();
    assert!(refused.contains("server-rsa.pem"), "{refused}");
}
