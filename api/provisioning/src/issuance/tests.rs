use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use rcgen::{BasicConstraints, CertificateParams, DnType, DnValue, IsCa, Issuer, KeyPair};
use roost_model::issued::{DeviceCertificates, IssuanceProtocol, MAX_CSR_BYTES, time_of_issue};
use roost_model::limits::{ISSUED_SERIAL_BYTES, MAX_CHAIN_CERTIFICATES};
use roost_model::{
    CertificateAuthority, CertificateChain, CertificateFacts, DeviceId, Timestamp, TrustStore,
};

use super::signer::parameters;
use super::sweep::is_expiring;
use super::{
    IssueError, Order, Signer, SigningRequest, add_certificate, decode_csr, generate_authority,
    is_repeated,
};

const NOW: Timestamp = Timestamp(1_800_000_000_000);
const DAY: u64 = 86_400;
/// Requests for `CN=pump`, made by OpenSSL.
const VALID: [&[u8]; 2] = [
    include_bytes!("tests/rsa-2048.b64"),
    include_bytes!("tests/p384-sha256.b64"),
];

fn later(seconds: u64) -> Timestamp {
    NOW.saturating_add(Duration::from_secs(seconds))
}

fn new_signer() -> Signer {
    let issuance = generate_authority("fleet", false, NOW).unwrap();
    let mut authority = CertificateAuthority::new("fleet", issuance.chain[0].clone(), NOW).unwrap();
    authority.verified = true;
    Signer {
        authority,
        issuance,
    }
}

fn csr(params: &CertificateParams) -> Vec<u8> {
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    params.serialize_request(&key).unwrap().der().to_vec()
}

fn parse(der: &[u8]) -> Result<SigningRequest, IssueError> {
    SigningRequest::parse(der, &["Pump".to_owned()])
}

fn order_of(der: &[u8]) -> Order {
    Order {
        request: parse(der).unwrap(),
        ca: "fleet".to_owned(),
        protocol: IssuanceProtocol::Mqtt,
        presented: None,
    }
}

fn add(
    record: &mut DeviceCertificates,
    signer: &Signer,
    order: &Order,
    now: Timestamp,
) -> Result<(), IssueError> {
    add_certificate(
        record,
        signer,
        &DeviceId::parse("Pump").unwrap(),
        order,
        now,
    )
}

#[test]
fn a_certificate_takes_only_the_key_from_its_request() {
    let signer = new_signer();
    let mut params = parameters("PUMP");
    params
        .distinguished_name
        .push(DnType::OrganizationName, "admins");
    assert!(parse(&csr(&params)).unwrap().has_other_fields);
    let [rsa, p384] = VALID.map(|text| decode_csr(text).unwrap());
    for der in [csr(&params), rsa, p384] {
        let order = order_of(&der);
        let mut record = DeviceCertificates::default();
        add(&mut record, &signer, &order, NOW).unwrap();
        assert!(order.request.has_key_of(&record.newest));
        let facts = CertificateFacts::read(&record.newest).unwrap();
        assert_eq!(
            (facts.subject.as_str(), facts.is_authority),
            ("CN=Pump", false)
        );
        assert_eq!(NOW.since(facts.not_before).as_secs(), 300);
        assert_eq!(facts.not_after, later(90 * DAY));
        let chain = CertificateChain::from_der(vec![record.newest]).unwrap();
        let trusted = TrustStore::new([&signer.authority])
            .verify(&chain, "Pump", NOW)
            .unwrap();
        assert_eq!(time_of_issue(&trusted.grant.path[0]), Some(NOW));
    }
}

#[test]
fn an_unacceptable_request_is_refused_with_its_cause() {
    let mut authority = parameters("pump");
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let mut forged = csr(&parameters("pump"));
    *forged.last_mut().unwrap() ^= 1;
    for (der, cause) in [
        (vec![0], "not a PKCS #10"),
        (
            [csr(&parameters("pump")), vec![0]].concat(),
            "not a PKCS #10",
        ),
        (csr(&parameters("valve")), "common name is \"valve\""),
        (csr(&authority), "CA:TRUE"),
        (forged, "signature is wrong"),
        (
            decode_csr(include_bytes!("tests/rsa-1024.b64")).unwrap(),
            "too weak",
        ),
        (
            decode_csr(include_bytes!("tests/rsa-1024-sha1.b64")).unwrap(),
            "SHA-1",
        ),
    ] {
        let error = parse(&der).unwrap_err();
        assert!(error.message().contains(cause), "{error}");
        assert_eq!(error.number(), 400_040);
    }
    assert!(decode_csr(&[b'A'; MAX_CSR_BYTES]).is_ok());
    assert!(decode_csr(&[b'A'; MAX_CSR_BYTES + 4]).is_err());
    assert!(decode_csr(b"-----BEGIN CERTIFICATE REQUEST-----").is_err());
}

#[test]
fn a_mutated_request_is_refused_or_means_the_same() {
    let mut rng = StdRng::seed_from_u64(1);
    for text in VALID {
        let original = decode_csr(text).unwrap();
        let expected = parse(&original).unwrap();
        for _ in 0..500 {
            let mut der = original.clone();
            let at = rng.random_range(0..der.len());
            match rng.random_range(0..5_u8) {
                0 => der.truncate(at),
                1 => der.insert(at, rng.random()),
                _ => der[at] = rng.random(),
            }
            match parse(&der) {
                Ok(request) => assert_eq!(request, expected, "{der:02x?}"),
                Err(error) => assert_eq!(error.number(), 400_040),
            }
        }
    }
}

#[test]
fn only_a_recent_valid_certificate_of_the_same_key_and_ca_is_returned_again() {
    let signer = new_signer();
    let order = order_of(&csr(&parameters("pump")));
    let mut record = DeviceCertificates::default();
    add(&mut record, &signer, &order, NOW).unwrap();
    for (is_renewal, age, expected) in [
        (true, 599, true),
        (true, 600, false),
        (false, 44 * DAY, true),
        (false, 45 * DAY, false),
    ] {
        assert_eq!(
            is_repeated(&record, &signer, &order, is_renewal, later(age)),
            expected,
            "{age}"
        );
    }
    let other_key = order_of(&csr(&parameters("pump")));
    assert!(!is_repeated(&record, &signer, &other_key, false, NOW));
    assert!(!is_repeated(&record, &new_signer(), &order, false, NOW));
    record.revoke(Vec::new(), NOW);
    assert!(!is_repeated(&record, &signer, &order, false, NOW));
    add(&mut record, &signer, &order, NOW).unwrap();
    assert!(!record.is_revoked(&record.recent[0].id));
}

#[test]
fn a_certificate_from_a_fast_clock_is_not_returned_again() {
    let signer = new_signer();
    let order = order_of(&csr(&parameters("pump")));
    let mut record = DeviceCertificates::default();
    add(&mut record, &signer, &order, later(30 * DAY)).unwrap();
    assert!(!is_repeated(&record, &signer, &order, false, NOW));
    add(&mut record, &signer, &order, NOW).unwrap();
    assert!(is_repeated(&record, &signer, &order, true, later(599)));
    assert!(!is_repeated(&record, &signer, &order, true, later(600)));
}

#[test]
fn only_an_issued_certificate_may_be_followed_by_too_many_others() {
    let signer = new_signer();
    let mut record = DeviceCertificates::default();
    add(
        &mut record,
        &signer,
        &order_of(&csr(&parameters("pump"))),
        NOW,
    )
    .unwrap();
    assert_eq!(record.recent[0].id.serial.len(), ISSUED_SERIAL_BYTES);
    let mut params = parameters("pump");
    params.serial_number = Some(vec![1; ISSUED_SERIAL_BYTES + 1].into());
    let other = params
        .self_signed(&KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap())
        .unwrap();
    let surplus = [other.der(); MAX_CHAIN_CERTIFICATES];
    for (leaf, is_accepted) in [(&record.newest.into(), true), (other.der(), false)] {
        let chain = CertificateChain::new(std::iter::once(leaf).chain(surplus));
        assert_eq!(chain.is_ok(), is_accepted);
    }
}

#[test]
fn a_common_name_may_be_any_directory_string() {
    for name in [
        DnValue::BmpString("pump".try_into().unwrap()),
        DnValue::UniversalString("pump".try_into().unwrap()),
        DnValue::TeletexString("pump".try_into().unwrap()),
        DnValue::PrintableString("pump".try_into().unwrap()),
    ] {
        let mut params = parameters("other");
        params.distinguished_name.push(DnType::CommonName, name);
        parse(&csr(&params)).unwrap();
        let certificate = params
            .self_signed(&KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap())
            .unwrap();
        let facts = CertificateFacts::read(certificate.der()).unwrap();
        assert_eq!(facts.common_name.as_deref(), Some("pump"));
    }
}

#[test]
fn a_device_gets_twenty_certificates_in_an_hour() {
    let signer = new_signer();
    let order = order_of(&csr(&parameters("pump")));
    let mut record = DeviceCertificates::default();
    for _ in 0..20 {
        add(&mut record, &signer, &order, NOW).unwrap();
    }
    let error = add(&mut record, &signer, &order, later(3000)).unwrap_err();
    assert_eq!((error.number(), error.retry_after()), (429_002, Some(601)));
    add(&mut record, &signer, &order, later(3600)).unwrap();
    assert_eq!(record.recent.len(), 8);
    assert_eq!(
        [80, 82, 91].map(|days| is_expiring(&record, later(days * DAY))),
        [false, true, true]
    );
}

#[test]
fn a_certificate_never_outlives_its_ca() {
    let signer = new_signer();
    let expiry = signer.authority.facts.not_after;
    let before = |days: u64| expiry.saturating_sub(Duration::from_secs(days * DAY));
    assert_eq!(signer.leaf_expiry(before(1)), expiry);
    assert!(signer.issuance.is_expiring(before(179)));
    assert!(!signer.issuance.is_expiring(before(181)));
}

#[test]
fn an_external_certificate_must_have_the_key_of_the_ca() {
    let issuance = generate_authority("fleet", true, NOW).unwrap();
    assert!(issuance.csr.is_some() && issuance.chain.is_empty());
    let root = Issuer::new(
        parameters("root"),
        KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap(),
    );
    let mut params = parameters("fleet");
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let own_key = KeyPair::try_from(issuance.key.as_slice()).unwrap();
    for (key, is_usable) in [
        (own_key, true),
        (
            KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap(),
            false,
        ),
    ] {
        let der = params.signed_by(&key, &root).unwrap().der().to_vec();
        let signer = Signer {
            authority: CertificateAuthority::new("fleet", der, NOW).unwrap(),
            issuance: issuance.clone(),
        };
        assert_eq!(signer.check_usable(NOW).is_ok(), is_usable);
    }
}
