//! Delivery feedback for senders.

use std::collections::BTreeMap;
use std::time::Duration;

use reqwest::{Method, Response};
use roost_harness::{Timeout, until};
use serde_json::Value;

use crate::c2d::back_end::{assert_refused, complete, enqueue, expiry, receive, settle};
use crate::fixture::{FEEDBACK, TestDevice, owner};

const PATH: &str = "/messages/serviceBound/feedback";
/// Longer than the lock on a batch of feedback.
const FEEDBACK_TIMEOUT: Timeout = Timeout::seconds(120);

async fn poll(at: usize) -> Response {
    owner(at)
        .authorized(Method::GET, PATH)
        .send()
        .await
        .unwrap()
}

async fn settle_batch(at: usize, method: Method, lock: &str, end: &str) -> Response {
    let path = format!("{PATH}/{lock}{end}");
    owner(at).authorized(method, &path).send().await.unwrap()
}

fn lock_of(response: &Response) -> String {
    let tag = response.headers().get("ETag").unwrap().to_str().unwrap();
    tag.trim_matches('"').to_owned()
}

#[tokio::test]
async fn feedback_is_sent_only_for_the_requested_outcomes() {
    let _guard = FEEDBACK.lock().await;
    let device = TestDevice::create("c2d-feedback").await;
    let mut expected = BTreeMap::new();

    // Every outcome for every kind of acknowledgement.
    for (ack, reports_success, reports_failure) in [
        ("none", false, false),
        ("positive", true, false),
        ("negative", false, true),
        ("full", true, true),
        ("positiveonly", true, false),
        ("negativeonly", false, true),
    ] {
        for outcome in ["Success", "Rejected", "DeliveryCountExceeded"] {
            let id = format!("{ack}-{outcome}");
            let headers = [("iothub-messageid", id.as_str()), ("iothub-ack", ack)];
            enqueue(0, &device, &headers, "").await;
            drive_to(&device, outcome).await;
            let is_reported = if outcome == "Success" {
                reports_success
            } else {
                reports_failure
            };
            if is_reported {
                expected.insert(id, outcome.to_owned());
            }
        }
        let id = format!("{ack}-Purged");
        let headers = [("iothub-messageid", id.as_str()), ("iothub-ack", ack)];
        enqueue(0, &device, &headers, "").await;
        let path = format!("/devices/{}/commands", device.id);
        let purged = owner(1)
            .authorized(Method::DELETE, &path)
            .send()
            .await
            .unwrap();
        assert_eq!(purged.status(), 200);
        if reports_failure {
            expected.insert(id, "Purged".to_owned());
        }
        let id = format!("{ack}-Expired");
        let past = expiry(Duration::ZERO);
        let headers = [
            ("iothub-messageid", id.as_str()),
            ("iothub-ack", ack),
            ("iothub-expiry", past.as_str()),
        ];
        enqueue(0, &device, &headers, "").await;
        if reports_failure {
            expected.insert(id, "Expired".to_owned());
        }
    }

    let mut received = BTreeMap::new();
    let mut abandoned = false;
    while received.len() < expected.len() {
        let response = until("feedback", FEEDBACK_TIMEOUT, async || {
            let response = poll(received.len() % 3).await;
            if response.status() == 200 {
                Ok(response)
            } else {
                Err(format!("{}", response.status()))
            }
        });
        let response = response.await.unwrap();
        let content_type = response.headers().get("Content-Type").unwrap();
        assert_eq!(
            content_type,
            "application/vnd.microsoft.iothub.feedback.json"
        );
        for name in ["iothub-userid", "iothub-enqueuedtime"] {
            assert!(response.headers().contains_key(name), "{name}");
        }
        let lock = lock_of(&response);
        if !abandoned {
            // An abandoned batch can be received again.
            let back = settle_batch(0, Method::POST, &lock, "/abandon").await;
            assert_eq!(back.status(), 204);
            let lost = settle_batch(1, Method::DELETE, &lock, "").await;
            assert_refused(lost, 412_002, "DeviceMessageLockLost").await;
            abandoned = true;
            continue;
        }
        let records: Vec<Value> = response.json().await.unwrap();
        assert!(records.len() <= 64);
        for record in records {
            if record["deviceId"] != "c2d-feedback" {
                continue; // other tests send messages, too
            }
            assert!(record["deviceGenerationId"].is_string());
            assert!(record["enqueuedTimeUtc"].as_str().unwrap().ends_with('Z'));
            assert_eq!(record["description"], record["statusCode"]);
            let id = record["originalMessageId"].as_str().unwrap().to_owned();
            let status = record["statusCode"].as_str().unwrap().to_owned();
            assert_eq!(
                received.insert(id.clone(), status),
                None,
                "duplicate feedback for {id}"
            );
        }
        let done = settle_batch(2, Method::DELETE, &lock, "").await;
        assert_eq!(done.status(), 204);
    }
    assert_eq!(received, expected);
}

/// Drives the device's next message to `outcome`.
async fn drive_to(device: &TestDevice, outcome: &str) {
    let deliveries = if outcome == "DeliveryCountExceeded" {
        10
    } else {
        1
    };
    for _ in 0..deliveries {
        let received = receive(1, device, "").await.unwrap();
        let lock = received.lock.as_str();
        let status = match outcome {
            "Success" => complete(1, device, lock).await,
            "Rejected" => settle(1, device, Method::DELETE, lock, "?reject")
                .await
                .status()
                .as_u16(),
            _ => settle(1, device, Method::POST, lock, "/abandon")
                .await
                .status()
                .as_u16(),
        };
        assert_eq!(status, 204);
    }
}

#[tokio::test]
async fn an_unknown_batch_cannot_be_settled() {
    let unknown = "00000000-0abc-8001-8fed-cba987654321";
    for (method, end) in [(Method::DELETE, ""), (Method::POST, "/abandon")] {
        let response = settle_batch(0, method, unknown, end).await;
        assert_refused(response, 412_002, "DeviceMessageLockLost").await;
    }
    // A partition that the hub does not have.
    let elsewhere = "00000000-0abc-8fff-8fed-cba987654321";
    let response = settle_batch(0, Method::DELETE, elsewhere, "").await;
    assert_refused(response, 412_002, "DeviceMessageLockLost").await;
}
