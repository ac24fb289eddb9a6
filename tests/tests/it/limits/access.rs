//! Limits on policy and CA names, revocation lists and certificate chains.
//!
//! The limits on the number of policies and CAs are tested in `security/`.

use reqwest::Method;
use roost_model::ErrorCode;
use roost_model::limits::{
    MAX_AUTHORITY_NAME_CHARS, MAX_CHAIN_CERTIFICATES, MAX_CRL_BYTES, MAX_POLICY_NAME_CHARS,
};
use serde_json::{Value, json};

use super::{expect_success, json_request};
use crate::fixture::{
    ACCEPTED, AUTHORITIES, NOT_AUTHORIZED, POLICIES, TestCa, TestCertificate, TestDevice,
    assert_refusal, mqtt_connect_with, node, owner, refused,
};

#[tokio::test]
async fn the_name_of_a_policy_has_at_most_64_characters() {
    let _guard = POLICIES.lock().await;
    let path = |chars: usize| format!("/admin/policies/{}", "p".repeat(chars));
    let put = |chars: usize| {
        let body = json!({ "rights": "RegistryRead" });
        json_request(Method::PUT, &path(chars), &body)
    };
    expect_success("the longest", put(MAX_POLICY_NAME_CHARS)).await;
    let longer = put(MAX_POLICY_NAME_CHARS + 1);
    refused("a longer one", longer, ErrorCode::ArgumentInvalid).await;
    let delete = json_request(Method::DELETE, &path(MAX_POLICY_NAME_CHARS), &Value::Null);
    expect_success("cleanup", delete).await;
}

#[tokio::test]
async fn a_ca_name_has_at_most_64_characters() {
    let _guard = AUTHORITIES.lock().await;
    let authority = TestCa::new("Named");
    let path = |chars: usize| format!("/admin/certificates/{}", "a".repeat(chars));
    let put = |chars: usize| {
        let request = owner(0).authorized(Method::PUT, &path(chars));
        request.body(authority.pem.clone())
    };
    expect_success("the longest", put(MAX_AUTHORITY_NAME_CHARS)).await;
    let longer = put(MAX_AUTHORITY_NAME_CHARS + 1);
    refused("a longer one", longer, ErrorCode::ArgumentInvalid).await;
    let longest = path(MAX_AUTHORITY_NAME_CHARS);
    expect_success("cleanup", owner(0).authorized(Method::DELETE, &longest)).await;
}

#[tokio::test]
async fn a_revocation_list_has_at_most_256_kib() {
    let _guard = AUTHORITIES.lock().await;
    let authority = TestCa::new("Listed");
    let path = "/admin/certificates/limits-listed";
    let put = owner(0).authorized(Method::PUT, path);
    expect_success("the CA", put.body(authority.pem.clone())).await;
    // Both inputs start like DER but are invalid. Only the one within the limit is parsed.
    let list = |bytes: usize| {
        let mut list = vec![0; bytes];
        list[..2].copy_from_slice(&[0x30, 0x83]);
        list
    };
    for (bytes, reason) in [
        (MAX_CRL_BYTES, "cannot be read"),
        (MAX_CRL_BYTES + 1, "has at most"),
    ] {
        let upload = owner(0).authorized(Method::PUT, &format!("{path}/crl"));
        let response = upload.body(list(bytes)).send().await.unwrap();
        let text = response.text().await.unwrap();
        assert!(text.contains(reason), "{bytes} bytes: {text}");
        let upload = owner(0).authorized(Method::PUT, &format!("{path}/crl"));
        let response = upload.body(list(bytes)).send().await.unwrap();
        assert_refusal(reason, response, ErrorCode::ArgumentInvalid).await;
    }
    expect_success("cleanup", owner(0).authorized(Method::DELETE, path)).await;
}

#[tokio::test]
async fn a_device_presents_at_most_ten_certificates() {
    let device = TestDevice::create("limits-chain").await;
    let own = TestCertificate::self_signed("limits-chain");
    let connect = crate::fixture::Connect {
        password: None,
        ..device.connect_packet()
    };
    for (certificates, code) in [
        (MAX_CHAIN_CERTIFICATES, ACCEPTED),
        (MAX_CHAIN_CERTIFICATES + 1, NOT_AUTHORIZED),
    ] {
        let certificate = own.with_extra_certificates(certificates - 1);
        let [_, thumbprint] = certificate.thumbprints();
        let body = json!({ "authentication": {
            "type": "selfSigned",
            "x509Thumbprint": { "primaryThumbprint": thumbprint },
        } });
        let put = json_request(Method::PUT, "/devices/limits-chain", &body).header("If-Match", "*");
        expect_success("its thumbprint", put).await;
        let tls = certificate.tls(rustls::ALL_VERSIONS);
        let response = mqtt_connect_with(node(0), &connect, tls).1;
        assert_eq!(response, Some(code), "{certificates} certificates");
    }
}
