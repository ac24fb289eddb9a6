//! The limits that a hub's settings and a node's disk put on files.

use std::time::Duration;

use futures::StreamExt as _;
use roost_harness::until;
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

#[tokio::test]
async fn deleted_files_count_toward_the_total_size_while_a_backup_keeps_them() {
    let hub = TestCluster::start("file-holds", 1, &[]).await;
    set(&hub, json!({ "max_total_size": "1 MB" })).await;
    let put = || {
        hub.request(Method::PUT, "/admin/files/a")
            .body(data(900_000))
    };
    let hold = |seconds| {
        hub.request(
            Method::POST,
            &format!("/admin/backup/hold?id=1&seconds={seconds}"),
        )
    };
    let put_and_delete = async |count| {
        for _ in 0..count {
            put().send().await.unwrap().error_for_status().unwrap();
            delete(&hub.owner(), "a").await;
        }
    };
    put_and_delete(4).await;

    expect(hold(600), 204).await;
    put_and_delete(2).await;
    refused("a third file", put(), ErrorCode::IotHubQuotaExceeded).await;
    let status = hub.call(Method::GET, "/admin/files-status", None).await;
    assert_eq!(status["localBytes"], 1_800_000);

    expect(hold(0), 204).await;
    put_and_delete(4).await;
}

#[tokio::test]
async fn a_committed_block_never_stands_in_for_an_evicted_one() {
    let hub = TestCluster::start("file-evicted", 1, &[]).await;
    set(&hub, json!({ "max_total_size": "1 MB" })).await;
    let device = hub.device("camera").await;
    let first = Upload::start(hub.owner(), &device, "log").await;
    expect(first.put_block("a", "old"), 201).await;
    expect(first.put_list(&["a"]), 201).await;
    expect(first.report(&device, true), 204).await;
    let failed = Upload::start(hub.owner(), &device, "log").await;
    expect(failed.put_block("a", data(900_000)), 201).await;
    expect(failed.report(&device, false), 204).await;
    for name in ["b", "c"] {
        let other = Upload::start(hub.owner(), &device, name).await;
        expect(other.put_block("a", data(900_000)), 201).await;
    }

    let resumed = Upload::start(hub.owner(), &device, "log").await;
    expect(resumed.put_block("b", " end"), 201).await;
    blob_error(resumed.put_list(&["a", "b"]), 400, "InvalidBlockList").await;
    expect(resumed.put_block("a", "new"), 201).await;
    expect(resumed.put_list(&["a", "b"]), 201).await;

    println!("after the next commit, appending works again");
    let next = Upload::start(hub.owner(), &device, "log").await;
    expect(next.put_list(&["b", "a"]), 201).await;
    assert_stored(&hub.owner(), "camera/log", b" endnew").await;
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
