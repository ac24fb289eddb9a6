//! `selfSigned`: certificates that the hub identifies by their thumbprints.

use reqwest::Method;
use serde_json::json;

use super::tools::{
    connack_codes, connect, create, expect, expect_error, path, self_signed, wait_for_log,
};
use crate::fixture::{
    ACCEPTED, NOT_AUTHORIZED, Publish, TestCertificate, file, mqtt_connect_with, node, owner,
};

const BOTH_ACCEPTED: [Option<u8>; 2] = [Some(ACCEPTED); 2];
const BOTH_REFUSED: [Option<u8>; 2] = [Some(NOT_AUTHORIZED); 2];

#[tokio::test]
async fn the_primary_and_secondary_certificates_authenticate_at_every_node() {
    let first = TestCertificate::self_signed("whatever");
    let second = TestCertificate::self_signed("it says");
    let [_, sha256] = first.thumbprints();
    let [sha1, _] = second.thumbprints();
    let authentication = self_signed(&sha256, Some(&sha1.to_lowercase()));
    let device = create("x509-both", authentication).await;
    for index in 0..3 {
        assert_eq!(
            connack_codes(node(index), &device, &first),
            BOTH_ACCEPTED,
            "primary"
        );
        assert_eq!(
            connack_codes(node(index), &device, &second),
            BOTH_ACCEPTED,
            "secondary"
        );
    }
}

#[tokio::test]
async fn a_thumbprint_is_accepted_as_openssl_and_the_windows_dialog_show_it() {
    let certificate = TestCertificate::self_signed("shown");
    let [_, sha256] = certificate.thumbprints();
    let pairs = |between: &str| {
        let pairs = sha256.as_bytes().chunks(2).map(String::from_utf8_lossy);
        pairs.collect::<Vec<_>>().join(between)
    };
    let openssl = format!("sha256 Fingerprint={}", pairs(":"));
    let windows = format!("\u{200e}{}", pairs(" ").to_lowercase());
    for (id, shown) in [("x509-openssl", openssl), ("x509-windows", windows)] {
        let device = create(id, self_signed(&shown, None)).await;
        assert_eq!(
            connack_codes(node(1), &device, &certificate),
            BOTH_ACCEPTED,
            "{shown}"
        );
    }
}

#[tokio::test]
async fn a_mismatched_certificate_is_answered_with_connack_5_and_its_reason_in_the_log() {
    let own = TestCertificate::self_signed("x509-wrong");
    let [_, sha256] = own.thumbprints();
    let device = create("x509-wrong", self_signed(&sha256, None)).await;

    let untrusted = TestCertificate::self_signed("x509-wrong");
    assert_eq!(connack_codes(node(0), &device, &untrusted), BOTH_REFUSED);
    let [_, found] = untrusted.thumbprints();
    let expected =
        format!("the certificate's thumbprint {found} is not registered for the identity");
    wait_for_log(&device, &expected).await;

    let (_, code) = crate::fixture::mqtt_connect(node(1), &connect(&device));
    assert_eq!(code, Some(NOT_AUTHORIZED));
    wait_for_log(
        &device,
        "neither a shared access signature nor a client certificate",
    )
    .await;

    let old = TestCertificate::self_signed_and_expired("x509-old");
    let [_, sha256] = old.thumbprints();
    let expired = create("x509-expired", self_signed(&sha256, None)).await;
    assert_eq!(connack_codes(node(2), &expired, &old), BOTH_REFUSED);
    wait_for_log(&expired, "the certificate expired at 2001-01-01").await;

    // A device registered with a key cannot authenticate with a certificate.
    let with_key = create("x509-key", json!({ "type": "sas" })).await;
    assert_eq!(connack_codes(node(0), &with_key, &own), BOTH_REFUSED);
    wait_for_log(
        &with_key,
        "the identity does not authenticate with a certificate",
    )
    .await;
}

#[tokio::test]
async fn events_carry_the_senders_authentication_method() {
    let certificate = TestCertificate::self_signed("any");
    let [_, sha256] = certificate.thumbprints();
    create("x509-stamp", json!({ "type": "none" })).await;
    let module = create("x509-stamp/m", self_signed(&sha256, None)).await;
    let partitions = owner(0).partition_count().await.unwrap();
    let partition = roost_model::partition_of(&module.device, partitions).get();
    let begin = owner(0).end_of(partition).await.unwrap();

    let tls = certificate.tls(rustls::ALL_VERSIONS);
    let (mut connection, code) = mqtt_connect_with(node(1), &connect(&module), tls);
    assert_eq!(code, Some(ACCEPTED));
    let topic = "devices/x509-stamp/modules/m/messages/events/";
    connection.send(&Publish::new(topic, "over MQTT").bytes());
    connection.expect_ack(1).unwrap();

    let url = format!(
        "https://{}/devices/x509-stamp/modules/m/messages/events?api-version=2021-04-12",
        node(2).address
    );
    let https = certificate.https();
    let host = &file().hostname;
    let post = |client: &reqwest::Client| client.post(&url).header("Host", host).body("over HTTPS");
    expect(204, post(&https)).await;
    let untrusted = TestCertificate::self_signed("any").https();
    expect_error(401, 401_003, "IotHubUnauthorized", post(&untrusted)).await;

    let events = owner(0).events(partition, begin).await.unwrap();
    let matching: Vec<_> = events
        .iter()
        .filter(|event| event.device() == "x509-stamp")
        .collect();
    assert_eq!(matching.len(), 2);
    for event in matching {
        let method = event.system("iothub-connection-auth-method").unwrap();
        assert!(
            method.contains(r#""scope":"module","type":"x509""#),
            "{method}"
        );
    }
}

#[tokio::test]
async fn a_new_thumbprint_closes_the_session_of_the_old_one() {
    let old = TestCertificate::self_signed("old");
    let new = TestCertificate::self_signed("new");
    let [_, sha256] = old.thumbprints();
    let device = create("x509-changed", self_signed(&sha256, None)).await;
    let tls = old.tls(rustls::ALL_VERSIONS);
    let (mut connection, code) = mqtt_connect_with(node(1), &connect(&device), tls);
    assert_eq!(code, Some(ACCEPTED));

    let mut document = owner(0).device(&device.device).await.unwrap();
    let [_, sha256] = new.thumbprints();
    document["authentication"] = self_signed(&sha256, None);
    let update = owner(2)
        .authorized(Method::PUT, &path(&device))
        .header("If-Match", "*")
        .json(&document);
    expect(200, update).await;
    connection.expect_close().unwrap();
    for index in 0..3 {
        assert_eq!(connack_codes(node(index), &device, &old), BOTH_REFUSED);
        assert_eq!(connack_codes(node(index), &device, &new), BOTH_ACCEPTED);
    }
}
