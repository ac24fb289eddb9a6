use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use roost_model::x509::tls_provider;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier;
use rustls::server::WebPkiClientVerifier;
use rustls::{CertificateError, RootCertStore};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer, UnixTime};

use super::issued::Issued;
use super::*;

const YEAR: Duration = Duration::from_secs(365 * 24 * 60 * 60);

fn root_store(authority: &Authority) -> Arc<RootCertStore> {
    let mut roots = RootCertStore::empty();
    roots
        .add(CertificateDer::from_pem_file(authority.certificate_file()).unwrap())
        .unwrap();
    Arc::new(roots)
}

fn check_server(
    authority: &Authority,
    issued: &Issued,
    host: &str,
    at: UnixTime,
) -> Result<(), rustls::Error> {
    let provider = Arc::new(tls_provider());
    let verifier = WebPkiServerVerifier::builder_with_provider(root_store(authority), provider)
        .build()
        .unwrap();
    let certificate = CertificateDer::from_pem_slice(issued.certificate.as_bytes()).unwrap();
    let name = rustls_pki_types::ServerName::try_from(host.to_owned()).unwrap();
    verifier
        .verify_server_cert(&certificate, &[], &name, &[], at)
        .map(drop)
}

fn check_client(authority: &Authority, issued: &Issued) -> Result<(), rustls::Error> {
    let provider = Arc::new(tls_provider());
    let verifier = WebPkiClientVerifier::builder_with_provider(root_store(authority), provider)
        .build()
        .unwrap();
    let certificate = CertificateDer::from_pem_slice(issued.certificate.as_bytes()).unwrap();
    verifier
        .verify_client_cert(&certificate, &[], UnixTime::now())
        .map(drop)
}

fn names(texts: &[&str]) -> Vec<ServerName> {
    texts.iter().map(|text| text.parse().unwrap()).collect()
}

#[test]
fn a_server_certificate_is_valid_for_each_of_its_names_and_no_other() {
    let folder = tempfile::tempdir().unwrap();
    let authority = Authority::create(folder.path(), "test", KeyKind::P256).unwrap();
    let issued = authority
        .issue_server(
            &names(&["hub.example.com", "localhost", "127.0.0.2", "::1"]),
            YEAR,
        )
        .unwrap();
    for name in ["hub.example.com", "localhost", "127.0.0.2", "::1"] {
        check_server(&authority, &issued, name, UnixTime::now()).unwrap();
    }
    for name in ["example.com", "127.0.0.3"] {
        assert!(
            check_server(&authority, &issued, name, UnixTime::now()).is_err(),
            "{name}"
        );
    }
    PrivateKeyDer::from_pem_slice(issued.key.as_bytes()).unwrap();
}

#[test]
fn a_node_certificate_allows_client_auth_and_a_server_certificate_does_not() {
    let folder = tempfile::tempdir().unwrap();
    let authority = Authority::create(folder.path(), "test", KeyKind::P256).unwrap();
    let node = authority.issue_node(2, YEAR).unwrap();
    check_server(&authority, &node, "node-2.roost.internal", UnixTime::now()).unwrap();
    assert!(check_server(&authority, &node, "node-1.roost.internal", UnixTime::now()).is_err());
    check_client(&authority, &node).unwrap();
    let server = authority.issue_server(&names(&["hub"]), YEAR).unwrap();
    assert!(check_client(&authority, &server).is_err());
}

#[test]
fn certificates_expire_after_their_lifetime() {
    let folder = tempfile::tempdir().unwrap();
    let authority = Authority::create(folder.path(), "test", KeyKind::P256).unwrap();
    let issued = authority
        .issue_server(&names(&["hub"]), Duration::from_secs(3600))
        .unwrap();
    let later = UnixTime::since_unix_epoch(Duration::from_secs(UnixTime::now().as_secs() + 3700));
    let error = check_server(&authority, &issued, "hub", later).unwrap_err();
    assert!(
        matches!(
            error,
            rustls::Error::InvalidCertificate(
                CertificateError::Expired | CertificateError::ExpiredContext { .. }
            )
        ),
        "{error}"
    );
}

#[test]
fn a_reloaded_ca_issues_trusted_certificates() {
    let folder = tempfile::tempdir().unwrap();
    let created = Authority::create(folder.path(), "test", KeyKind::P256).unwrap();
    let loaded = Authority::load(folder.path()).unwrap();
    let issued = loaded.issue_server(&names(&["hub"]), YEAR).unwrap();
    check_server(&created, &issued, "hub", UnixTime::now()).unwrap();
}

#[test]
fn a_ca_is_never_overwritten_and_a_missing_one_is_reported() {
    let folder = tempfile::tempdir().unwrap();
    Authority::create(folder.path(), "test", KeyKind::P256).unwrap();
    assert!(matches!(
        Authority::create(folder.path(), "test", KeyKind::P256),
        Err(PkiError::Exists(_))
    ));
    let error = Authority::load(Path::new("/no/such"))
        .unwrap_err()
        .to_string();
    assert!(error.contains("roost pki init"), "{error}");
    let before = std::fs::read(folder.path().join("ca.pem")).unwrap();
    Authority::load_or_create(folder.path(), "test", KeyKind::P256).unwrap();
    assert_eq!(std::fs::read(folder.path().join("ca.pem")).unwrap(), before);
}

#[test]
fn a_ca_is_created_again_if_only_its_key_was_written() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("ca-key.pem"), "half").unwrap();
    Authority::load_or_create(folder.path(), "test", KeyKind::P256).unwrap();
    Authority::load(folder.path()).unwrap();
    let kept = std::fs::read(folder.path().join("ca-key.pem.old-1")).unwrap();
    assert_eq!(kept, b"half");
}

#[test]
fn a_device_certificate_replaces_only_an_earlier_one_of_its_subject() {
    let folder = tempfile::tempdir().unwrap();
    let authority = Authority::create(folder.path(), "test", KeyKind::P256).unwrap();
    let node = authority.issue_node(1, YEAR).unwrap();
    node.write(folder.path(), "node-1").unwrap();
    for (subject, name, is_written) in [
        ("a-b", "a-b", true),
        ("a-b", "a-b", true),
        ("a/b", "a-b", false),
        ("a-b-key", "a-b-key", false),
        ("node-1", "node-1", false),
        ("ca", "ca", false),
        ("ca-key", "ca-key", false),
    ] {
        let issued = authority.issue_client(subject, YEAR).unwrap();
        assert_eq!(
            issued.write_for_subject(folder.path(), name).is_ok(),
            is_written,
            "{subject}"
        );
    }
}

#[test]
fn private_keys_are_readable_by_their_owner_only() {
    let folder = tempfile::tempdir().unwrap();
    let authority = Authority::create(folder.path(), "test", KeyKind::P256).unwrap();
    let written = authority
        .issue_node(1, YEAR)
        .unwrap()
        .write(folder.path(), "node-1")
        .unwrap();
    for key in [written.key, folder.path().join("ca-key.pem")] {
        assert_eq!(
            std::fs::metadata(key).unwrap().permissions().mode() & 0o777,
            0o600
        );
    }
    assert_eq!(written.certificate, folder.path().join("node-1.pem"));
}

#[test]
fn server_names_are_dns_names_or_addresses() {
    for good in [
        "localhost",
        "hub-1.example.com",
        "*.example.com",
        "10.0.0.1",
        "fe80::1",
        "HUB",
    ] {
        good.parse::<ServerName>().unwrap();
    }
    for bad in ["", "-hub", "a..b", "a b", "hub:8883", "*.", "h\u{fc}b", "*"] {
        assert!(bad.parse::<ServerName>().is_err(), "{bad}");
    }
}

#[test]
fn an_rsa_server_certificate_is_trusted() {
    let folder = tempfile::tempdir().unwrap();
    let authority = Authority::create(folder.path(), "test", KeyKind::Rsa(2048)).unwrap();
    let rsa = Authority::load(folder.path())
        .unwrap()
        .with_keys(KeyKind::Rsa(2048));
    let issued = rsa
        .issue_server(&names(&["hub", "127.0.0.2"]), YEAR)
        .unwrap();
    check_server(&authority, &issued, "hub", UnixTime::now()).unwrap();
    check_client(&authority, &rsa.issue_client("lamp-1", YEAR).unwrap()).unwrap();
    // Renewed for the same key.
    let written = issued.write(folder.path(), "server-rsa").unwrap();
    let renewed = authority
        .issue_server_for(&written.key, &names(&["other"]), YEAR)
        .unwrap();
    assert_eq!(renewed.key, issued.key);
    check_server(&authority, &renewed, "other", UnixTime::now()).unwrap();
}

#[test]
fn an_external_ca_signs_if_its_key_matches() {
    let first = tempfile::tempdir().unwrap();
    let other = tempfile::tempdir().unwrap();
    for folder in [&first, &other] {
        Authority::create_for_devices(folder.path(), "test", KeyKind::P256).unwrap();
    }
    let certificate = first.path().join("ca.pem");
    Authority::from_files(&certificate, &first.path().join("ca-key.pem")).unwrap();
    let error = Authority::from_files(&certificate, &other.path().join("ca-key.pem"));
    let error = error.unwrap_err().to_string();
    assert!(error.contains("does not belong to it"), "{error}");
}

#[test]
fn the_list_that_comes_with_a_server_certificate_covers_it_for_its_whole_life() {
    let folder = tempfile::tempdir().unwrap();
    let authority = Authority::create(folder.path(), "test", KeyKind::default()).unwrap();
    let hub = names(&["*.example.com", "hub"]);
    let old = authority.issue_server(&hub, YEAR).unwrap();
    let old_files = old.write(folder.path(), "old").unwrap();
    let mut revoked = Revoked::default();
    revoked.add(&old_files.certificate, &authority).unwrap();
    let point = authority.distribution_point(&hub);
    assert!(
        point
            .as_ref()
            .unwrap()
            .as_str()
            .starts_with("http://hub:443/")
    );
    let authority = authority.with_revocation_list(point, revoked.serials().unwrap());
    let new = authority.issue_server(&hub, 10 * YEAR).unwrap();

    let list =
        rustls_pki_types::CertificateRevocationListDer::from_pem_slice(new.certificate.as_bytes());
    let provider = Arc::new(tls_provider());
    let verifier = WebPkiServerVerifier::builder_with_provider(root_store(&authority), provider)
        .with_crls([list.unwrap()])
        .enforce_revocation_expiration()
        .build()
        .unwrap();
    let check = |issued: &Issued, after: Duration| {
        let certificate = CertificateDer::from_pem_slice(issued.certificate.as_bytes()).unwrap();
        let at = UnixTime::since_unix_epoch(Duration::from_secs(UnixTime::now().as_secs()) + after);
        verifier
            .verify_server_cert(&certificate, &[], &"hub".try_into().unwrap(), &[], at)
            .map(drop)
    };
    check(&new, 10 * YEAR - Duration::from_secs(3600)).unwrap();
    assert_eq!(
        check(&old, Duration::ZERO),
        Err(CertificateError::Revoked.into())
    );
}
