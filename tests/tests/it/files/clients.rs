//! The request sequences of the C, C# and Java SDKs, and concurrent uploads.

use futures::future::join_all;
use futures::{StreamExt, stream};

use super::*;
use crate::fixture::{node, owner};

#[tokio::test]
async fn the_c_sdk_writes_blocks_with_a_doubly_encoded_name() {
    let hub = owner(1);
    let device = TestDevice::create("files-c").await;
    for (name, spelled, size) in [
        ("logs/März.txt", "logs%2fM%25C3%25A4rz.txt", 10_000),
        ("empty", "empty", 0),
    ] {
        let start = post(
            &hub,
            &device,
            "/?api-version=2020-09-30",
            &json!({ "blobName": name }),
        );
        let info: Value = expect(start, 200).await.json().await.unwrap();
        let upload = Upload {
            hub: owner(1),
            info,
            path: format!("/files/files-c%2f{spelled}"),
        };
        assert_eq!(upload.field("hostName"), node(1).address.to_string());
        assert_eq!(upload.field("containerName"), "files");

        let as_curl = |request: RequestBuilder| {
            request
                .header("Content-Type", "application/x-www-form-urlencoded")
                .header("Expect", "100-continue")
        };
        expect(as_curl(upload.put_block("     0", data(size))), 201).await;
        expect(as_curl(upload.put_list(&["     0"])), 201).await;
        let result = json!({
            "correlationId": upload.field("correlationId"), "isSuccess": true, "statusCode": 400, "statusDescription": "",
        });
        expect(
            post(
                &hub,
                &device,
                "/notifications/?api-version=2020-09-30",
                &result,
            ),
            204,
        )
        .await;

        assert_stored(&owner(2), &format!("files-c/{name}"), &data(size)).await;
        let properties = expect(upload.request(Method::HEAD, ""), 200).await;
        assert_eq!(
            header(&properties, "content-type"),
            "application/octet-stream"
        );
    }
}

#[tokio::test]
async fn the_csharp_sdk_writes_250_mb_in_one_put_or_five_blocks_at_once() {
    let device = TestDevice::create("files-csharp").await;
    let bytes = bytes::Bytes::from(data(250_000_000));
    let upload = Upload::start(owner(0), &device, "large.bin").await;
    let put = upload
        .put(bytes.clone())
        .timeout(std::time::Duration::from_secs(300));
    let written = expect(put.header("x-ms-version", "2099-01-01"), 201).await;
    for name in ["etag", "last-modified", "x-ms-request-id", "x-ms-version"] {
        assert_ne!(header(&written, name), "");
    }
    assert!(!written.headers().contains_key("x-ms-error-code"));
    for start in [0, 249_000_000] {
        let range = upload
            .request(Method::GET, "")
            .header("x-ms-range", format!("bytes={start}-{}", start + 999_999));
        let read = expect(range, 206).await;
        assert_eq!(
            header(&read, "content-range"),
            format!("bytes {start}-{}/250000000", start + 999_999)
        );
        assert!(read.bytes().await.unwrap() == bytes[start..start + 1_000_000]);
    }

    let ids = ["e", "d", "c", "b", "a"];
    let blocks = ids.iter().enumerate().map(async |(index, id)| {
        let at_any_node = Upload {
            hub: owner(index % 3),
            info: upload.info.clone(),
            path: upload.path.clone(),
        };
        expect(
            at_any_node.put_block(id, bytes.slice(index << 23..(index + 1) << 23)),
            201,
        )
        .await
    });
    join_all(blocks).await;
    expect(upload.put_list(&ids), 201).await;
    let result = json!({ "correlationId": null, "isSuccess": true, "statusCode": 200, "statusDescription": null });
    let path = format!("/notifications/{}", upload.field("correlationId"));
    expect(post(&owner(1), &device, &path, &result), 204).await;
    assert_stored(&owner(2), "files-csharp/large.bin", &bytes[..5 << 23]).await;
    delete(&owner(0), "files-csharp/large.bin").await;
}

#[tokio::test]
async fn the_java_sdk_checks_existence_and_retries_a_put_whose_response_was_lost() {
    let device = TestDevice::create("files-java").await;
    let mut upload = Upload::start(owner(2), &device, "a b.txt").await;
    upload.path = "/files/files-java%2Fa+b.txt".to_owned();
    let absent = expect(upload.request(Method::HEAD, ""), 404).await;
    assert_eq!(header(&absent, "x-ms-error-code"), "BlobNotFound");
    for _ in 0..2 {
        expect(upload.put(data(10_000)).header("If-None-Match", "*"), 201).await;
    }
    let found = expect(upload.request(Method::HEAD, ""), 200).await;
    assert_eq!(
        (
            header(&found, "content-length"),
            header(&found, "x-ms-blob-type")
        ),
        ("10000", "BlockBlob")
    );
    expect(upload.report(&device, true), 204).await;
    assert_stored(&owner(0), "files-java/a b.txt", &data(10_000)).await;
}

#[tokio::test]
async fn two_uploads_of_one_name_prefer_their_own_blocks_and_the_last_commit_wins() {
    let device = TestDevice::create("files-twice").await;
    let first = Upload::start(owner(0), &device, "log").await;
    let second = Upload::start(owner(1), &device, "log").await;
    expect(first.put_block("a", "first"), 201).await;
    expect(first.put_block("b", " tail"), 201).await;
    expect(second.put_block("a", "second"), 201).await;

    let written = expect(second.put_list(&["a"]), 201).await;
    assert_stored(&owner(2), "files-twice/log", b"second").await;
    blob_error(
        first.put_list(&["a", "b"]).header("If-None-Match", "*"),
        409,
        "BlobAlreadyExists",
    )
    .await;
    expect(
        first
            .put_list(&["a", "b"])
            .header("If-Match", header(&written, "etag")),
        201,
    )
    .await;
    assert_stored(&owner(2), "files-twice/log", b"first tail").await;
    blob_error(
        second
            .put("late")
            .header("If-Match", header(&written, "etag")),
        412,
        "ConditionNotMet",
    )
    .await;
}

#[tokio::test]
async fn a_thousand_uploads_are_open_at_once() {
    let hubs = [owner(0), owner(1), owner(2)];
    let create = async |number| TestDevice::create(&format!("files-many-{number}")).await;
    let devices: Vec<TestDevice> = stream::iter(0..100)
        .map(create)
        .buffered(10)
        .collect()
        .await;
    let start = async |number: usize| {
        Upload::start(
            hubs[number % 3].clone(),
            &devices[number / 10],
            &number.to_string(),
        )
        .await
    };
    let uploads: Vec<Upload> = stream::iter(0..1000)
        .map(start)
        .buffered(100)
        .collect()
        .await;
    let write = async |(number, upload): (usize, &Upload)| {
        expect(upload.put(data(1000 + number)), 201).await;
        assert_stored(
            &hubs[(number + 1) % 3],
            upload.field("blobName"),
            &data(1000 + number),
        )
        .await;
    };
    // More connections at once would exhaust this process's open files.
    stream::iter(uploads.iter().enumerate())
        .for_each_concurrent(100, write)
        .await;

    let printed = crate::cli::roost(&["files", "list", "files-many-"]).await;
    assert_eq!(printed.lines().count(), 1000, "the list has several pages");
}
