use std::fs;

use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};

use super::*;

/// A certificate with its CA's, and its key.
struct Issued {
    root: rcgen::Certificate,
    leaf: rcgen::Certificate,
    key: KeyPair,
}

fn params(name: &str) -> CertificateParams {
    let mut params = CertificateParams::new(vec![name.to_owned()]).unwrap();
    params.distinguished_name.push(DnType::CommonName, name);
    params
}

fn issue() -> Issued {
    let root_key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let mut root = params("root");
    root.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let issuer = Issuer::from_params(&root, &root_key);
    let leaf = params("hub").signed_by(&key, &issuer).unwrap();
    let root = root.self_signed(&root_key).unwrap();
    Issued { root, leaf, key }
}

/// Writes the certificate and key to files and loads them.
fn load(certificate: &[u8], key: &[u8]) -> Result<Identity, TlsError> {
    let folder = tempfile::tempdir().unwrap();
    let files = CertificateFiles {
        certificate: folder.path().join("server.pem"),
        key: folder.path().join("server-key.pem"),
        optional: false,
    };
    fs::write(&files.certificate, certificate).unwrap();
    fs::write(&files.key, key).unwrap();
    Identity::read(&files)
}

#[test]
fn files_are_read_in_any_supported_encoding() {
    let Issued { root, leaf, key } = issue();
    let utf16 = |text: &str| -> Vec<u8> {
        let with_bom = format!("\u{feff}{text}");
        with_bom.encode_utf16().flat_map(u16::to_le_bytes).collect()
    };
    let key_pem = key.serialize_pem();
    for (certificate, key) in [
        (leaf.pem().into_bytes(), key_pem.clone().into_bytes()),
        (leaf.der().to_vec(), key.serialize_der()),
        (utf16(&leaf.pem()), utf16(&key_pem)),
        (
            format!("\u{feff}{}", leaf.pem()).into_bytes(),
            format!("\u{feff}{key_pem}").into_bytes(),
        ),
    ] {
        let read = load(&certificate, &key).unwrap();
        assert_eq!(read.facts.common_name.as_deref(), Some("hub"));
    }
    // The chain may be in any order.
    for pem in [root.pem() + &leaf.pem(), leaf.pem() + &root.pem()] {
        let read = load(pem.as_bytes(), key_pem.as_bytes()).unwrap();
        assert_eq!(read.key.cert, [leaf.der().clone(), root.der().clone()]);
    }
}

#[test]
fn a_mismatched_key_is_refused_with_its_file_name() {
    let issued = issue();
    let other = issue();
    let refused = load(
        issued.leaf.pem().as_bytes(),
        other.key.serialize_pem().as_bytes(),
    );
    let refused = refused.unwrap_err().to_string();
    assert!(
        refused.contains("server-key.pem does not belong to this certificate"),
        "{refused}"
    );
    // Both files swapped.
    let refused = load(
        issued.key.serialize_pem().as_bytes(),
        issued.leaf.pem().as_bytes(),
    );
    let refused = refused.unwrap_err().to_string();
    assert!(
        refused.contains("private key and no certificate"),
        "{refused}"
    );
}

#[test]
fn a_version_1_certificate_is_refused_with_a_remedy() {
    let pem = include_bytes!("../possession/version_one.pem");
    let refused = load(pem, pem).unwrap_err().to_string();
    assert!(
        refused.contains("X.509 version 1") && refused.contains("-extfile"),
        "{refused}"
    );
}

#[test]
fn a_certificate_that_clients_will_refuse_causes_a_warning() {
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let warning = |params: CertificateParams| {
        let certificate = params.self_signed(&key).unwrap().pem();
        let read = load(certificate.as_bytes(), key.serialize_pem().as_bytes()).unwrap();
        read.warning(Timestamp::from_secs(1_800_000_000))
    };
    assert_eq!(warning(params("hub")), None);
    let nameless = warning(CertificateParams::default()).unwrap();
    assert!(nameless.contains("subjectAltName"), "{nameless}");
    let mut expired = params("hub");
    expired.not_after = rcgen::date_time_ymd(1999, 1, 1);
    let expired = warning(expired).unwrap();
    assert!(expired.contains("roost pki issue server"), "{expired}");
}

#[test]
fn the_issuers_revocation_list_is_kept_and_reported_if_it_expires_first() {
    let authority = |name| {
        Issuer::new(
            params(name),
            KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap(),
        )
    };
    let list = |issuer: &Issuer<'_, KeyPair>, year| {
        let list = rcgen::CertificateRevocationListParams {
            this_update: rcgen::date_time_ymd(2020, 1, 1),
            next_update: rcgen::date_time_ymd(year, 1, 1),
            crl_number: 1_u64.into(),
            issuing_distribution_point: None,
            revoked_certs: Vec::new(),
            key_identifier_method: rcgen::KeyIdMethod::Sha256,
        };
        list.signed_by(issuer).unwrap().pem().unwrap()
    };
    let root = authority("root");
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let mut leaf = params("hub");
    leaf.not_after = rcgen::date_time_ymd(2040, 1, 1);
    let uris = ["ldap://hub/other", "http://hub:443/root.crl"].map(str::to_owned);
    leaf.crl_distribution_points = vec![rcgen::CrlDistributionPoint { uris: uris.into() }];
    let leaf = leaf.signed_by(&key, &root).unwrap().pem();
    let with = |list: String| {
        load(
            format!("{leaf}{list}").as_bytes(),
            key.serialize_pem().as_bytes(),
        )
        .unwrap()
    };
    let now = Timestamp(1_800_000_000_000);

    let lasting = with(list(&root, 2041));
    assert!(lasting.revocation_list_at("/root.crl").is_some());
    assert!(lasting.revocation_list_at("/other").is_none());
    assert_eq!(lasting.warning(now), None);
    let warning = with(list(&root, 2039)).warning(now).unwrap();
    assert!(warning.contains("2039-01-01"), "{warning}");
    for other in [String::new(), list(&authority("other"), 2041)] {
        assert!(with(other).revocation_list_at("/root.crl").is_none());
    }
}
