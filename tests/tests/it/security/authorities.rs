//! `certificateAuthority`: certificates issued by a CA with proof of possession.

use rcgen::{CertificateParams, DistinguishedName, DnType, Issuer, KeyPair};
use reqwest::Method;
use roost_model::limits::MAX_AUTHORITIES;
use serde_json::{Value, json};

use super::tools::{connack_codes, connect, create, expect, expect_error, upload, wait_for_log};
use crate::fixture::{
    ACCEPTED, AUTHORITIES, NOT_AUTHORIZED, RawMqtt, TestCa, TestCertificate, mqtt_connect_with,
    node, owner,
};

const BOTH_ACCEPTED: [Option<u8>; 2] = [Some(ACCEPTED); 2];
const BOTH_REFUSED: [Option<u8>; 2] = [Some(NOT_AUTHORIZED); 2];

fn ca_authentication() -> Value {
    json!({ "type": "certificateAuthority" })
}

/// Registers a CA and proves possession, each step at a different node.
async fn register(name: &str, authority: &TestCa) {
    let path = format!("/admin/certificates/{name}");
    let put = expect(200, upload(0, Method::PUT, &path, &authority.pem)).await;
    assert_eq!(put["isVerified"], false);
    let code_request = upload(1, Method::POST, &format!("{path}/verification-code"), "");
    let code = expect(200, code_request).await["verificationCode"]
        .as_str()
        .unwrap()
        .to_owned();
    let proof = authority.issue(&code).pem;
    let verify = upload(2, Method::POST, &format!("{path}/verify"), &proof);
    assert_eq!(expect(200, verify).await["isVerified"], true);
}

async fn delete(name: &str) {
    let path = format!("/admin/certificates/{name}");
    expect(204, upload(0, Method::DELETE, &path, "")).await;
}

/// Runs `test` with a temporary verified CA.
pub(crate) async fn with_ca(name: &str, test: impl AsyncFnOnce(&TestCa)) {
    let _guard = AUTHORITIES.lock().await;
    let authority = TestCa::new(name);
    register(name, &authority).await;
    test(&authority).await;
    delete(name).await;
}

fn attach(
    identity: &roost_model::Identity,
    certificate: &TestCertificate,
    index: usize,
) -> RawMqtt {
    let tls = certificate.tls(rustls::ALL_VERSIONS);
    let (connection, code) = mqtt_connect_with(node(index), &connect(identity), tls);
    assert_eq!(code, Some(ACCEPTED));
    connection
}

/// Both certificates come from `openssl ca`. The device's has no extensions, like those from `openssl x509 -req`.
#[tokio::test]
async fn an_x509_version_1_certificate_is_accepted() {
    let _guard = AUTHORITIES.lock().await;
    let pem = include_str!("openssl/authority.pem");
    let key = KeyPair::from_pem(include_str!("openssl/authority-key.pem")).unwrap();
    let path = "/admin/certificates/version-1";
    expect(200, upload(0, Method::PUT, path, pem)).await;
    let code_request = upload(1, Method::POST, &format!("{path}/verification-code"), "");
    let code = expect(200, code_request).await["verificationCode"].clone();
    let mut proof = CertificateParams::default();
    proof.distinguished_name = DistinguishedName::new();
    proof
        .distinguished_name
        .push(DnType::CommonName, code.as_str().unwrap());
    let issuer = Issuer::from_ca_cert_pem(pem, key).unwrap();
    let proof = proof.signed_by(
        &KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap(),
        &issuer,
    );
    let verify = format!("{path}/verify");
    expect(200, upload(2, Method::POST, &verify, &proof.unwrap().pem())).await;

    let device = create("ca-version-1", ca_authentication()).await;
    let mut certificate = TestCertificate::self_signed("ca-version-1");
    assert_eq!(connack_codes(node(0), &device, &certificate), BOTH_REFUSED);
    certificate.pem = include_str!("openssl/device.pem").to_owned();
    for index in 0..3 {
        assert_eq!(
            connack_codes(node(index), &device, &certificate),
            BOTH_ACCEPTED
        );
    }
    let other = create("ca-version-1-other", ca_authentication()).await;
    assert_eq!(connack_codes(node(0), &other, &certificate), BOTH_REFUSED);
    delete("version-1").await;
    assert_eq!(connack_codes(node(1), &device, &certificate), BOTH_REFUSED);
}

#[tokio::test]
async fn a_device_has_access_from_ca_verification_until_ca_deletion() {
    let _guard = AUTHORITIES.lock().await;
    let authority = TestCa::new("Story of an authority");
    let device = create("ca-story", ca_authentication()).await;
    let certificate = authority.issue("ca-story");
    let path = "/admin/certificates/story";

    println!("not registered");
    assert_eq!(connack_codes(node(0), &device, &certificate), BOTH_REFUSED);
    wait_for_log(
        &device,
        "no registered authority has signed the certificate",
    )
    .await;

    println!("registered, and possession not proven");
    expect(200, upload(0, Method::PUT, path, &authority.pem)).await;
    assert_eq!(connack_codes(node(1), &device, &certificate), BOTH_REFUSED);
    wait_for_log(&device, "possession of its key is not proven").await;
    let verify = format!("{path}/verify");
    for proof in [authority.issue("guess").pem, "nothing".to_owned()] {
        let request = upload(1, Method::POST, &verify, &proof);
        expect_error(400, 400_004, "ArgumentInvalid", request).await;
    }

    println!("verified");
    register("story", &authority).await;
    for index in 0..3 {
        assert_eq!(
            connack_codes(node(index), &device, &certificate),
            BOTH_ACCEPTED,
            "node {index}"
        );
    }
    let below = authority.issue_through("Below", "ca-story");
    assert_eq!(
        connack_codes(node(0), &device, &below),
        BOTH_ACCEPTED,
        "an intermediate that is sent"
    );

    println!("the wrong certificates");
    for (wrong, expected) in [
        (authority.issue("ca-other"), "common name is \"ca-other\""),
        (authority.issue_expired("ca-story"), "expired at 2001"),
        (
            TestCa::new("Story of an authority").issue("ca-story"),
            "no registered authority",
        ),
        (
            TestCertificate::self_signed("ca-story"),
            "no registered authority",
        ),
    ] {
        assert_eq!(
            connack_codes(node(2), &device, &wrong),
            BOTH_REFUSED,
            "{expected}"
        );
        wait_for_log(&device, expected).await;
    }
    let module = create("ca-story/m", ca_authentication()).await;
    assert_eq!(
        connack_codes(node(0), &module, &certificate),
        BOTH_REFUSED,
        "the device is not its module"
    );
    assert_eq!(
        connack_codes(node(0), &module, &authority.issue("ca-story/m")),
        BOTH_ACCEPTED
    );

    println!("deleted");
    let mut first = attach(&device, &certificate, 1);
    let mut second = attach(&module, &authority.issue("ca-story/m"), 2);
    delete("story").await;
    first.expect_close().unwrap();
    second.expect_close().unwrap();
    wait_for_log(&device, "its credential was changed or revoked").await;
    for index in 0..3 {
        assert_eq!(
            connack_codes(node(index), &device, &certificate),
            BOTH_REFUSED,
            "node {index}"
        );
    }
}

#[tokio::test]
async fn a_revocation_list_disconnects_only_the_listed_devices() {
    let _guard = AUTHORITIES.lock().await;
    let authority = TestCa::new("Revoking authority");
    register("revoking", &authority).await;
    let lost = authority.issue("ca-lost");
    let kept = authority.issue("ca-kept");
    let lost_device = create("ca-lost", ca_authentication()).await;
    let kept_device = create("ca-kept", ca_authentication()).await;
    let mut cut = attach(&lost_device, &lost, 0);
    let mut kept_session = attach(&kept_device, &kept, 1);

    let path = "/admin/certificates/revoking/crl";
    let untrusted = TestCa::new("Revoking authority").revoke(1, &[]);
    expect_error(
        400,
        400_004,
        "ArgumentInvalid",
        upload(2, Method::PUT, path, &untrusted),
    )
    .await;
    let list = authority.revoke(2, &[&lost]);
    let document = expect(200, upload(2, Method::PUT, path, &list)).await;
    assert_eq!(document["revocationList"]["entries"], 1);

    cut.expect_close().unwrap();
    assert_eq!(connack_codes(node(2), &lost_device, &lost), BOTH_REFUSED);
    wait_for_log(&lost_device, "was revoked").await;
    kept_session.send(&[0xc0, 0]);
    let response = kept_session.receive().unwrap().unwrap();
    assert_eq!(response.first, 0xd0, "PINGRESP of the session that stays");
    assert_eq!(
        connack_codes(node(0), &lost_device, &authority.issue("ca-lost")),
        BOTH_ACCEPTED,
        "a new one"
    );

    println!("an older list does not bring it back");
    let older = authority.revoke(1, &[]);
    expect_error(
        400,
        400_004,
        "ArgumentInvalid",
        upload(0, Method::PUT, path, &older),
    )
    .await;
    assert_eq!(connack_codes(node(1), &lost_device, &lost), BOTH_REFUSED);
    delete("revoking").await;
}

#[tokio::test]
async fn requesting_a_new_proof_suspends_a_ca_until_it_is_verified() {
    let _guard = AUTHORITIES.lock().await;
    let authority = TestCa::new("Asked again");
    register("asked-again", &authority).await;
    let device = create("ca-asked-again", ca_authentication()).await;
    let certificate = authority.issue("ca-asked-again");
    let mut connection = attach(&device, &certificate, 0);
    let path = "/admin/certificates/asked-again/verification-code";
    expect(200, upload(1, Method::POST, path, "")).await;
    connection.expect_close().unwrap();
    assert_eq!(connack_codes(node(2), &device, &certificate), BOTH_REFUSED);
    register("asked-again", &authority).await;
    assert_eq!(connack_codes(node(2), &device, &certificate), BOTH_ACCEPTED);
    delete("asked-again").await;
}

#[tokio::test]
async fn invalid_ca_uploads_and_stale_etags_are_refused() {
    let _guard = AUTHORITIES.lock().await;
    let authority = TestCa::new("Careful");
    let leaf = authority.issue("device").pem;
    let put = |name: &str, body: &str| {
        upload(0, Method::PUT, &format!("/admin/certificates/{name}"), body)
    };
    for (name, body) in [
        ("careful", leaf.as_str()),
        ("careful", "no certificate"),
        ("careful", ""),
        ("care%20ful", authority.pem.as_str()),
        (&"x".repeat(65), authority.pem.as_str()),
    ] {
        expect_error(400, 400_004, "ArgumentInvalid", put(name, body)).await;
    }
    let first = expect(200, put("careful", &authority.pem)).await;
    let etag = first["etag"].as_str().unwrap().to_owned();
    let again = TestCa::new("Careful").pem;
    let changed = put("careful", &again).header("If-Match", format!("\"{etag}\""));
    expect(200, changed).await;
    let stale = put("careful", &authority.pem).header("If-Match", format!("\"{etag}\""));
    expect_error(412, 412_001, "PreconditionFailed", stale).await;
    let stale = upload(1, Method::DELETE, "/admin/certificates/careful", "");
    let stale = stale.header("If-Match", format!("\"{etag}\""));
    expect_error(412, 412_001, "PreconditionFailed", stale).await;
    delete("careful").await;
    for (method, path) in [
        (Method::GET, "/admin/certificates/careful"),
        (Method::DELETE, "/admin/certificates/careful"),
        (
            Method::POST,
            "/admin/certificates/careful/verification-code",
        ),
    ] {
        let request = upload(2, method, path, "");
        expect_error(404, 404_008, "CertificateNotFound", request).await;
    }
}

#[tokio::test]
async fn a_hub_has_at_most_twenty_five_cas() {
    let _guard = AUTHORITIES.lock().await;
    let existing: Vec<Value> = owner(0)
        .call(Method::GET, "/admin/certificates", None)
        .await
        .unwrap();
    let authority = TestCa::new("One of many");
    let names: Vec<_> = (existing.len()..MAX_AUTHORITIES)
        .map(|number| format!("many-{number}"))
        .collect();
    for name in &names {
        let path = format!("/admin/certificates/{name}");
        expect(200, upload(0, Method::PUT, &path, &authority.pem)).await;
    }
    let one_more = upload(0, Method::PUT, "/admin/certificates/many", &authority.pem);
    expect_error(400, 400_004, "ArgumentInvalid", one_more).await;
    for name in &names {
        delete(name).await;
    }
}
