//! The limits that a hub's settings and a node's disk put on files.

use std::time::Duration;

use futures::StreamExt as _;
use roost_chaos::harness::until;
use roost_model::ErrorCode;

use super::*;
use crate::fixture::{TestCluster, WAIT_TIMEOUT, refused};

async fn set(hub: &TestCluster, files: Value) {
    hub.call(
        Method::PATCH,
        "/admin/hub",
        Some(&json!({ "files": files })),
    )
    .await;
}

#[tokio::test]
async fn sizes_and_times_are_limited_by_the_settings() {
    let hub = TestCluster::start("file-limits", 1, &[]).await;
    set(
        &hub,
        json!({ "max_file_size": "1 MB", "max_total_size": "1500 KB" }),
    )
    .await;
    let device = hub.device("camera").await;

    let upload = Upload::start(hub.owner(), &device, "a").await;
    let too_large = blob_error(upload.put(data(1_000_001)), 413, "RequestBodyTooLarge").await;
    assert!(too_large.contains("files.max_file_size"), "{too_large}");
    let without_length = reqwest::Body::wrap_stream(futures::stream::iter([std::io::Result::Ok(
        data(9_000_000),
    )]));
    blob_error(upload.put(without_length), 413, "RequestBodyTooLarge").await;
    expect(upload.put_block("a", data(600_000)), 201).await;
    blob_error(
        upload.put_block("b", data(600_000)),
        413,
        "RequestBodyTooLarge",
    )
    .await;
    blob_error(upload.put_list(&["a", "a"]), 413, "RequestBodyTooLarge").await;
    expect(upload.put(data(1_000_000)), 201).await;

    let second = Upload::start(hub.owner(), &device, "b").await;
    let quota_error = blob_error(second.put(data(600_000)), 413, "RequestBodyTooLarge").await;
    assert!(
        quota_error.contains("files.max_total_size"),
        "{quota_error}"
    );
    delete(&hub.owner(), "camera/a").await;
    expect(second.put(data(600_000)), 201).await;

    set(&hub, json!({ "upload_ttl": "1s" })).await;
    let short = Upload::start(hub.owner(), &device, "c").await;
    let has_expired = async || {
        let status = short
            .request(Method::HEAD, "")
            .send()
            .await
            .unwrap()
            .status();
        (status == 403).then_some(()).ok_or(status)
    };
    until("the token expires", WAIT_TIMEOUT, has_expired)
        .await
        .unwrap();
    blob_error(short.put("late"), 403, "AuthorizationFailure").await;
    // The hub forgets an upload soon after it has expired.
    let report = expect(short.report(&device, true), 400).await;
    let codes = [
        ErrorCode::ExpiredFileUploadCorrelationId,
        ErrorCode::InvalidFileUploadCorrelationId,
    ];
    assert!(
        codes
            .map(ErrorCode::name)
            .contains(&header(&report, "iothub-errorcode"))
    );

    // On a busy machine the URL may expire before the request begins.
    let slow = until("a slow upload", WAIT_TIMEOUT, || outlast_url(&hub, &device))
        .await
        .unwrap();
    blob_error(slow.put("late"), 403, "AuthorizationFailure").await;
    assert_stored(&hub.owner(), "camera/slow", b"begun, ended").await;
}

#[tokio::test]
async fn uncommitted_blocks_count_toward_the_total_size() {
    let hub = TestCluster::start("file-blocks", 1, &[]).await;
    set(&hub, json!({ "max_total_size": "1 MB" })).await;
    let device = hub.device("camera").await;
    let first = Upload::start(hub.owner(), &device, "a").await;
    let second = Upload::start(hub.owner(), &device, "b").await;
    let third = Upload::start(hub.owner(), &device, "c").await;
    expect(first.put_block("a", data(900_000)), 201).await;
    expect(second.put_block("a", data(900_000)), 201).await;
    let refusal = blob_error(
        third.put_block("a", data(900_000)),
        413,
        "RequestBodyTooLarge",
    )
    .await;
    assert!(refusal.contains("files.max_total_size"), "{refusal}");
    let status = hub.call(Method::GET, "/admin/files-status", None).await;
    assert_eq!(status["localBytes"], 1_800_000);

    println!("the blocks of a failed upload are evicted");
    expect(first.report(&device, false), 204).await;
    expect(third.put_block("a", data(900_000)), 201).await;
    expect(third.put_list(&["a"]), 201).await;
}

/// Writes a file in one request that takes longer than a URL's lifetime of a second.
async fn outlast_url(hub: &TestCluster, device: &TestDevice) -> Result<Upload, reqwest::Error> {
    let upload = Upload::start(hub.owner(), device, "slow").await;
    let pieces = futures::stream::iter([(0, b"begun,".to_vec()), (3, b" ended".to_vec())]);
    let body = pieces.then(|(seconds, piece)| async move {
        tokio::time::sleep(Duration::from_secs(seconds)).await;
        std::io::Result::Ok(piece)
    });
    upload
        .put(reqwest::Body::wrap_stream(body))
        .send()
        .await?
        .error_for_status()?;
    Ok(upload)
}

#[tokio::test]
async fn a_full_disk_refuses_uploads_at_their_start_and_shows_in_the_status() {
    let hub = TestCluster::start("file-disk", 1, &[("FILES__MIN_FREE_SPACE", "1000000GiB")]).await;
    let device = hub.device("camera").await;
    let start = post(&hub.owner(), &device, "", &json!({ "blobName": "a" }));
    refused("a device's upload", start, ErrorCode::IotHubQuotaExceeded).await;
    let put = hub.request(Method::PUT, "/admin/files/a").body("abc");
    refused("a back end's file", put, ErrorCode::IotHubQuotaExceeded).await;
    assert_eq!(
        hub.call(Method::GET, "/admin/files-status", None).await["isDiskFull"],
        true
    );
}
