//! A back end with a service policy: notifications over HTTPS, and the files themselves.

use std::collections::BTreeSet;

use roost_harness::until;
use roost_model::ErrorCode;

use super::*;
use crate::fixture::{NOTIFICATIONS, TestCluster, WAIT_TIMEOUT, file, node, owner, refused};

const QUEUE: &str = "/messages/serviceBound/fileNotifications";

fn service(index: usize) -> ServiceClient {
    ServiceClient::new(file(), node(index), &file().connection_strings.service).unwrap()
}

/// Locks the device's next notification: its path, delivery count and body. Completes those of other tests.
async fn receive(hub: &ServiceClient, device: &TestDevice) -> (String, String, Value) {
    let next = async || loop {
        let response = hub.authorized(Method::GET, QUEUE).send().await.unwrap();
        if response.status() != 200 {
            return Err(response.status());
        }
        let path = format!("{QUEUE}/{}", header(&response, "etag").trim_matches('"'));
        let count = header(&response, "iothub-deliverycount").to_owned();
        let body: Value = response.json().await.unwrap();
        if body["deviceId"] == device.id.as_str() {
            return Ok((path, count, body));
        }
        expect(hub.authorized(Method::DELETE, &path), 204).await;
    };
    until("a notification", WAIT_TIMEOUT, next).await.unwrap()
}

#[tokio::test]
async fn a_success_is_notified_once_and_its_uri_is_readable_with_a_policy() {
    let _guard = NOTIFICATIONS.lock().await;
    let hub = service(1);
    let device = TestDevice::create("files-notified").await;
    for (name, reports) in [
        ("failed", &[false][..]),
        ("a b", &[true, true]),
        ("last", &[true]),
    ] {
        let upload = Upload::start(owner(0), &device, name).await;
        expect(upload.put("abc"), 201).await;
        for &is_success in reports {
            expect(upload.report(&device, is_success), 204).await;
        }
    }

    let (lock, count, notification) = receive(&hub, &device).await;
    assert_eq!(
        (count.as_str(), &notification["blobName"]),
        ("1", &json!("files-notified/a b"))
    );
    assert_eq!(notification["blobSizeInBytes"], 3);
    expect(
        hub.authorized(Method::POST, &format!("{lock}/abandon")),
        204,
    )
    .await;
    refused(
        "an old lock",
        hub.authorized(Method::DELETE, &lock),
        ErrorCode::DeviceMessageLockLost,
    )
    .await;
    let (lock, count, again) = receive(&service(2), &device).await;
    assert_eq!((count.as_str(), &again), ("2", &notification));
    expect(hub.authorized(Method::DELETE, &lock), 204).await;
    let (lock, _, next) = receive(&hub, &device).await;
    assert_eq!(next["blobName"], "files-notified/last");
    expect(hub.authorized(Method::DELETE, &lock), 204).await;

    let uri = notification["blobUri"].as_str().unwrap();
    let path = "/files/files-notified/a%20b";
    assert!(uri.starts_with("https://") && uri.ends_with(path), "{uri}");
    assert_eq!(
        expect(hub.authorized(Method::GET, path), 200)
            .await
            .text()
            .await
            .unwrap(),
        "abc"
    );
    expect(hub.authorized(Method::DELETE, path), 202).await;
    blob_error(hub.authorized(Method::GET, path), 404, "BlobNotFound").await;
}

#[tokio::test]
async fn a_stored_file_is_read_in_ranges_and_under_conditions() {
    let hub = service(0);
    let path = "/admin/files/files-stored/a%20b/100%25.html";
    let put = hub
        .authorized(Method::PUT, path)
        .header("Content-Type", "text/html")
        .body("0123456789");
    let stored: Value = expect(put, 201).await.json().await.unwrap();
    assert_eq!(
        (&stored["name"], &stored["deviceId"]),
        (&json!("files-stored/a b/100%.html"), &Value::Null)
    );
    assert_eq!(
        stored["sha256"],
        "84d89877f0d4041efb6bf91a16f0248f2fd573e6af05c19f96bedb9f882f7882"
    );

    let get = || service(1).authorized(Method::GET, path);
    let whole = expect(get(), 200).await;
    assert_eq!(
        (
            header(&whole, "content-type"),
            header(&whole, "content-security-policy")
        ),
        ("text/html", "sandbox")
    );
    let etag = header(&whole, "etag");
    let modified = header(&whole, "last-modified");
    let other = "\"bm9uZQ==\"";
    let tail = || get().header("Range", "bytes=-3");
    for (request, status, body) in [
        (tail(), 206, "789"),
        (tail().header("If-Range", etag), 206, "789"),
        (tail().header("If-Range", other), 200, "0123456789"),
        (get().header("If-None-Match", etag), 304, ""),
        (get().header("If-Modified-Since", modified), 304, ""),
        (
            get().header("If-Unmodified-Since", modified),
            200,
            "0123456789",
        ),
    ] {
        assert_eq!(expect(request, status).await.text().await.unwrap(), body);
    }
    let past_end = expect(get().header("Range", "bytes=10-"), 416).await;
    assert_eq!(header(&past_end, "content-range"), "bytes */10");

    let earlier = "Thu, 01 Jan 2015 00:00:00 GMT";
    for method in [Method::GET, Method::PUT, Method::DELETE] {
        for (name, value) in [("If-Match", other), ("If-Unmodified-Since", earlier)] {
            let request = hub.authorized(method.clone(), path).header(name, value);
            refused(name, request, ErrorCode::PreconditionFailed).await;
        }
    }
    let again = hub
        .authorized(Method::PUT, path)
        .header("If-None-Match", "*")
        .body("x");
    refused("a file that exists", again, ErrorCode::GenericConflict).await;
    expect(
        hub.authorized(Method::DELETE, path)
            .header("If-Match", etag),
        204,
    )
    .await;
    expect(get(), 404).await;
}

#[tokio::test]
async fn polling_feedback_in_between_starves_no_partition_of_notifications() {
    let cluster = TestCluster::start("file-polling", 1, &[]).await;
    let hub = cluster.owner();
    let (mut partitions, mut waiting) = (BTreeSet::new(), BTreeSet::new());
    for number in 0..12 {
        let device = cluster.device(&format!("camera-{number}")).await;
        if partitions.insert(device.partition) {
            let upload = Upload::start(cluster.owner(), &device, "a").await;
            expect(upload.put("abc"), 201).await;
            expect(upload.report(&device, true), 204).await;
            waiting.insert(device.id.to_string());
        }
    }
    for _ in 0..4 {
        expect(
            hub.authorized(Method::GET, "/messages/serviceBound/feedback"),
            204,
        )
        .await;
        let response = expect(hub.authorized(Method::GET, QUEUE), 200).await;
        let path = format!(
            "{QUEUE}/{}/abandon",
            header(&response, "etag").trim_matches('"')
        );
        let body: Value = response.json().await.unwrap();
        waiting.remove(body["deviceId"].as_str().unwrap());
        expect(hub.authorized(Method::POST, &path), 204).await;
    }
    assert_eq!((partitions.len(), waiting), (4, BTreeSet::new()));
}
