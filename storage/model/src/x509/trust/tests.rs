use rcgen::{BasicConstraints, ExtendedKeyUsagePurpose, IsCa, SerialNumber, date_time_ymd};

use super::super::testing::{Ca, INTERMEDIATE_SERIAL, NOW, YEAR, self_signed};
use super::*;

fn registered(name: &str, ca: &Ca) -> CertificateAuthority {
    CertificateAuthority {
        verified: true,
        ..CertificateAuthority::new(name, ca.der().to_vec(), NOW).unwrap()
    }
}

fn store(ca: &Ca) -> TrustStore {
    TrustStore::new([&registered("root", ca)])
}

fn revoking(ca: &Ca, serials: &[u64]) -> CertificateAuthority {
    let mut authority = registered("root", ca);
    let list = RevocationList::accept(&ca.crl(1, serials, NOW), &authority, NOW);
    authority.revoked = Some(list.unwrap());
    authority
}

#[test]
fn a_certificate_from_a_verified_ca_with_the_right_common_name_is_trusted() {
    let ca = Ca::new("root");
    let trusted = store(&ca)
        .verify(&ca.chain(ca.issue("dev1")), "dev1", NOW)
        .unwrap();
    assert_eq!(trusted.grant.authority, "root");
    assert_eq!(trusted.grant.path.len(), 1);
    let facts = CertificateFacts::read(&ca.issue("dev1")).unwrap();
    assert_eq!(
        trusted.expires_at,
        facts.not_after.saturating_add(Duration::from_secs(1))
    );
}

#[test]
fn the_common_name_must_equal_the_identity_exactly() {
    let ca = Ca::new("root");
    let store = store(&ca);
    for (common_name, identity, is_accepted) in [
        ("dev1", "dev1", true),
        ("dev1/mod1", "dev1/mod1", true),
        ("dev1", "dev2", false),
        ("DEV1", "dev1", false),
        ("dev1", "dev1/mod1", false),
        ("", "dev1", false),
    ] {
        let verified = store.verify(&ca.chain(ca.issue(common_name)), identity, NOW);
        assert_eq!(
            verified.is_ok(),
            is_accepted,
            "{common_name} for {identity}"
        );
    }
}

#[test]
fn a_chain_through_presented_intermediates_is_trusted() {
    let ca = Ca::new("root");
    let deeper = ca.intermediate("middle").intermediate("deeper");
    let leaf = deeper.issue("dev1");
    let trusted = store(&ca).verify(&deeper.chain(leaf.clone()), "dev1", NOW);
    assert_eq!(trusted.unwrap().grant.path.len(), 3);
    let leaf_only = CertificateChain::from_der(vec![leaf]).unwrap();
    assert!(matches!(
        store(&ca).verify(&leaf_only, "dev1", NOW),
        Err(CertificateError::UnknownAuthority(_))
    ));
    // The intermediate itself may be the registered CA.
    let chain = deeper.chain(deeper.issue("dev1"));
    let trusted = store(&deeper).verify(&chain, "dev1", NOW).unwrap();
    assert_eq!(trusted.grant.path.len(), 1);
}

#[test]
fn a_version_1_certificate_is_validated_like_version_3() {
    let ca = Ca::new("root");
    let leaf = |change: fn(&mut rcgen::CertificateParams)| ca.issue_version_1_with("dev1", change);
    let verify = |leaf, name| store(&ca).verify(&ca.chain(leaf), name, NOW);
    let trusted = verify(leaf(|_| {}), "dev1").unwrap();
    assert_eq!(
        (trusted.grant.authority, trusted.grant.path.len()),
        ("root".into(), 1)
    );
    assert!(matches!(
        verify(leaf(|_| {}), "dev2"),
        Err(CertificateError::OtherCommonName { .. })
    ));
    let old = leaf(|params| params.not_after = date_time_ymd(2027, 1, 1));
    assert!(matches!(
        verify(old, "dev1"),
        Err(CertificateError::Expired(_))
    ));
    let revoked = ca.chain(leaf(|params| {
        params.serial_number = Some(SerialNumber::from(300u64));
    }));
    let revoking = TrustStore::new([&revoking(&ca, &[300])]);
    assert_eq!(
        revoking.verify(&revoked, "dev1", NOW),
        Err(CertificateError::Revoked("012C".into()))
    );
    let middle = ca.intermediate("middle");
    let below = middle.chain(middle.issue_version_1("dev1"));
    assert_eq!(
        store(&ca)
            .verify(&below, "dev1", NOW)
            .unwrap()
            .grant
            .path
            .len(),
        2
    );
}

#[test]
fn a_version_1_certificate_with_a_bad_signature_is_refused() {
    let ca = Ca::new("root");
    let other = Ca::new("root");
    let wrong_signer = ca.chain(other.issue_version_1("dev1"));
    assert!(matches!(
        store(&ca).verify(&wrong_signer, "dev1", NOW),
        Err(CertificateError::Path(_))
    ));
    // Tamper with a signed byte.
    let signed = ca.issue_version_1("dev1");
    let name = signed
        .windows(4)
        .rposition(|bytes| bytes == b"dev1")
        .unwrap();
    let mut forged = signed;
    forged[name + 3] = b'2';
    assert!(matches!(
        store(&ca).verify(&ca.chain(forged), "dev2", NOW),
        Err(CertificateError::Path(_))
    ));
}

#[test]
fn a_version_1_certificate_cannot_be_an_intermediate() {
    let ca = Ca::new("root");
    let middle = ca.intermediate("middle");
    let leaf = middle.issue("dev1");
    // Replace the intermediate with a version 1 certificate of the same name.
    let older = ca.issue_version_1("middle");
    let chain = CertificateChain::from_der(vec![leaf, older]).unwrap();
    assert!(store(&ca).verify(&chain, "dev1", NOW).is_err());
}

#[test]
fn an_unregistered_or_unverified_ca_is_not_trusted() {
    let ca = Ca::new("root");
    let other = Ca::new("root");
    let chain = other.chain(other.issue("dev1"));
    let error = store(&ca).verify(&chain, "dev1", NOW).unwrap_err();
    assert!(!error.to_string().contains("revoked"), "{error}");
    let unverified = CertificateAuthority {
        verified: false,
        ..registered("mine", &other)
    };
    let store = TrustStore::new([&unverified]);
    assert_eq!(
        store.verify(&chain, "dev1", NOW),
        Err(CertificateError::UnverifiedAuthority("mine".into()))
    );
    let own = CertificateChain::from_der(vec![self_signed("dev1")]).unwrap();
    assert!(store.verify(&own, "dev1", NOW).is_err());
}

#[test]
fn every_certificate_of_the_path_must_be_valid_now() {
    let ca = Ca::new("root");
    let old = ca.issue_with("dev1", |params| {
        params.not_after = date_time_ymd(2027, 1, 1)
    });
    assert!(matches!(
        store(&ca).verify(&ca.chain(old), "dev1", NOW),
        Err(CertificateError::Expired(_))
    ));
    let not_yet_valid = ca.issue_with("dev1", |params| {
        params.not_before = date_time_ymd(2027, 6, 1)
    });
    assert!(matches!(
        store(&ca).verify(&ca.chain(not_yet_valid), "dev1", NOW),
        Err(CertificateError::NotYetValid(_))
    ));
    // The CA expires before the device's certificate.
    let long = ca.issue_with("dev1", |params| {
        params.not_after = date_time_ymd(2060, 1, 1)
    });
    let late = NOW.saturating_add(YEAR * 20);
    assert_eq!(
        store(&ca).verify(&ca.chain(long), "dev1", late),
        Err(CertificateError::AuthorityOutOfDate("root".into()))
    );
}

#[test]
fn constraints_and_key_usage_are_enforced() {
    let ca = Ca::with("root", |params| {
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    });
    assert!(
        store(&ca)
            .verify(&ca.chain(ca.issue("dev1")), "dev1", NOW)
            .is_ok()
    );
    let below = ca.intermediate("below");
    assert!(matches!(
        store(&ca).verify(&below.chain(below.issue("dev1")), "dev1", NOW),
        Err(CertificateError::Path(_))
    ));
    let server_only = ca.issue_with("dev1", |params| {
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    });
    assert!(matches!(
        store(&ca).verify(&ca.chain(server_only), "dev1", NOW),
        Err(CertificateError::Path(_))
    ));
    let ca_leaf = ca.issue_with("dev1", |params| {
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    });
    assert!(store(&ca).verify(&ca.chain(ca_leaf), "dev1", NOW).is_err());
}

#[test]
fn a_device_cannot_sign_for_another_one() {
    let ca = Ca::new("root");
    // Present a non-CA leaf as an intermediate.
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let mut params = rcgen::CertificateParams::default();
    params.not_before = date_time_ymd(2026, 1, 1);
    params.not_after = date_time_ymd(2028, 1, 1);
    let leaf = ca.issue("dev1");
    let rogue = rcgen::Issuer::new(params.clone(), key);
    params
        .distinguished_name
        .push(rcgen::DnType::CommonName, "dev2");
    let forged = params
        .signed_by(
            &rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap(),
            &rogue,
        )
        .unwrap();
    let chain = CertificateChain::from_der(vec![forged.der().to_vec(), leaf]).unwrap();
    assert!(store(&ca).verify(&chain, "dev2", NOW).is_err());
}

#[test]
fn a_revoked_certificate_anywhere_on_the_path_is_refused() {
    let ca = Ca::new("root");
    let leaf = ca.issue_with("dev1", |params| {
        params.serial_number = Some(SerialNumber::from(300u64));
    });
    let chain = ca.chain(leaf);
    let trusted = store(&ca).verify(&chain, "dev1", NOW).unwrap();
    let revoking_it = TrustStore::new([&revoking(&ca, &[300])]);
    assert_eq!(
        revoking_it.verify(&chain, "dev1", NOW),
        Err(CertificateError::Revoked("012C".into()))
    );
    assert!(!revoking_it.holds(&trusted.grant));
    let revoking_another = TrustStore::new([&revoking(&ca, &[301])]);
    assert!(revoking_another.verify(&chain, "dev1", NOW).is_ok());
    assert!(revoking_another.holds(&trusted.grant));
}

#[test]
fn a_grant_is_valid_while_its_ca_is_trusted() {
    let ca = Ca::new("root");
    let granted = store(&ca)
        .verify(&ca.chain(ca.issue("dev1")), "dev1", NOW)
        .unwrap()
        .grant;
    assert!(store(&ca).holds(&granted));
    assert!(!TrustStore::default().holds(&granted));
    assert!(!store(&Ca::new("root")).holds(&granted));
    let unverified = CertificateAuthority {
        verified: false,
        ..registered("root", &ca)
    };
    assert!(!TrustStore::new([&unverified]).holds(&granted));
}

#[test]
fn the_valid_path_is_found_among_cas_with_the_same_name() {
    let old = Ca::new("root");
    let new = Ca::new("root");
    let store = TrustStore::new([&registered("old", &old), &registered("new", &new)]);
    let trusted = store.verify(&new.chain(new.issue("dev1")), "dev1", NOW);
    assert_eq!(trusted.unwrap().grant.authority, "new");
}

#[test]
fn a_revoked_intermediate_is_refused_even_if_registered() {
    let ca = Ca::new("root");
    let middle = ca.intermediate("middle");
    let chain = middle.chain(middle.issue("dev1"));
    let own = registered("middle", &middle);
    let before = TrustStore::new([&own, &registered("root", &ca)]);
    let trusted = before.verify(&chain, "dev1", NOW).unwrap();
    let after = TrustStore::new([&own, &revoking(&ca, &[INTERMEDIATE_SERIAL])]);
    assert!(matches!(
        after.verify(&chain, "dev1", NOW),
        Err(CertificateError::Revoked(_))
    ));
    assert!(!after.holds(&trusted.grant));
}

#[test]
fn a_stored_intermediate_is_used_only_until_it_expires() {
    let ca = Ca::new("root");
    let old = ca.intermediate_with("line", |params| {
        params.not_after = date_time_ymd(2027, 2, 1)
    });
    let leaf = old.issue("dev1");
    let stored = old.chain(leaf.clone()).encode_intermediates().unwrap();
    let verify = |sent: &CertificateChain, now: Timestamp| {
        store(&ca).verify(&sent.with_intermediates(&stored).unwrap(), "dev1", now)
    };
    let leaf_only = CertificateChain::from_der(vec![leaf]).unwrap();
    let later = NOW.saturating_add(YEAR / 2);
    assert!(verify(&leaf_only, NOW).unwrap().expires_at < later);
    assert!(verify(&leaf_only, later).is_err());
    // The expired intermediate does not block a device that sends a renewed chain.
    let renewed = ca.intermediate("line");
    verify(&renewed.chain(renewed.issue("dev1")), later).unwrap();
}
