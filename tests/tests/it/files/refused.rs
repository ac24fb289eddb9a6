//! Bad input gets the Blob protocol's own errors, and nothing half-written is served.

use roost_model::ErrorCode;

use super::*;
use crate::fixture::{owner, refused};

const MD5_OF_ABC: &str = "kAFQmDzST7DWlj99KOF/cg==";

#[tokio::test]
async fn an_upload_token_authorizes_only_its_own_file() {
    let device = TestDevice::create("files-token").await;
    let other = TestDevice::create("files-token-2").await;
    let upload = Upload::start(owner(0), &device, "a.txt").await;
    let put_with_token = |path: &str, token: &str| {
        owner(1)
            .request(Method::PUT, &format!("{path}{token}"))
            .body("x")
    };
    let token = upload.field("sasToken");

    let foreign = blob_error(
        put_with_token("/files/files-token-2/a.txt", token),
        403,
        "AuthorizationFailure",
    )
    .await;
    assert!(
        foreign.contains("the token is for another file"),
        "{foreign}"
    );
    let secret_at = token.find("&se=").unwrap() - 5;
    let wrong_secret = format!("{}AAAA{}", &token[..secret_at], &token[secret_at + 4..]);
    for token in [
        wrong_secret.as_str(),
        "?sig=",
        "?sv=2021-08-06&sig=c2lnbmVk",
    ] {
        blob_error(
            put_with_token(&upload.path, token),
            403,
            "AuthorizationFailure",
        )
        .await;
    }
    blob_error(
        put_with_token(&upload.path, ""),
        401,
        "InvalidAuthenticationInfo",
    )
    .await;
    refused(
        "another device's report",
        upload.report(&other, false),
        ErrorCode::InvalidFileUploadCorrelationId,
    )
    .await;
    assert_eq!(listed(&owner(2), "files-token").await, []);

    expect(upload.put("abc"), 201).await;
    blob_error(
        upload.request(Method::DELETE, ""),
        403,
        "AuthorizationPermissionMismatch",
    )
    .await;
    expect(upload.report(&device, true), 204).await;
    blob_error(upload.put("after the report"), 403, "AuthorizationFailure").await;

    let open = Upload::start(owner(0), &other, "b.txt").await;
    let removal = owner(0)
        .authorized(Method::DELETE, "/devices/files-token-2")
        .header("If-Match", "*");
    expect(removal, 204).await;
    blob_error(open.put("of a deleted device"), 403, "AuthorizationFailure").await;
}

#[tokio::test]
async fn a_wrong_request_changes_nothing() {
    let device = TestDevice::create("files-wrong").await;
    let upload = Upload::start(owner(0), &device, "a.txt").await;
    let list = |xml: &'static str| upload.request(Method::PUT, "&comp=blocklist").body(xml);
    expect(
        upload
            .put_block("a", "abc")
            .header("Content-MD5", MD5_OF_ABC),
        201,
    )
    .await;
    for (request, code) in [
        (
            upload.put("abd").header("Content-MD5", MD5_OF_ABC),
            "Md5Mismatch",
        ),
        (
            upload
                .put_block("a", "abd")
                .header("Content-MD5", MD5_OF_ABC),
            "Md5Mismatch",
        ),
        (
            upload.put_list(&["a"]).header("Content-MD5", MD5_OF_ABC),
            "Md5Mismatch",
        ),
        (upload.put("abc").header("Content-MD5", "abc"), "InvalidMd5"),
        (upload.put_list(&["a", "b"]), "InvalidBlockList"),
        (upload.put_list(&["a"; 50_001]), "BlockListTooLong"),
        (
            list("<BlockList><Latest>YQ==</Latest>"),
            "InvalidXmlDocument",
        ),
        (upload.put_block(&"a".repeat(65), "abc"), "InvalidBlockId"),
        (
            upload.request(Method::PUT, "&comp=block").body("abc"),
            "InvalidBlockId",
        ),
        (
            upload.request(Method::PUT, "&comp=appendblock").body("abc"),
            "UnsupportedQueryParameter",
        ),
        (
            upload
                .request(Method::PUT, "")
                .header("x-ms-blob-type", "PageBlob"),
            "InvalidHeaderValue",
        ),
        (
            upload.put("").header("x-ms-copy-source", "a"),
            "UnsupportedHeader",
        ),
        (
            upload.put("abc").header("x-ms-meta-a", "a".repeat(9000)),
            "MetadataTooLarge",
        ),
    ] {
        blob_error(request, 400, code).await;
    }
    blob_error(upload.request(Method::GET, ""), 404, "BlobNotFound").await;
    refused(
        "success without a file",
        upload.report(&device, true),
        ErrorCode::ArgumentInvalid,
    )
    .await;

    let upload = Upload::start(owner(1), &device, "a.txt").await;
    expect(upload.put_list(&["a"]), 201).await;
    assert_stored(&owner(1), "files-wrong/a.txt", b"abc").await;
}

#[tokio::test]
async fn an_interrupted_upload_keeps_the_previous_file() {
    let device = TestDevice::create("files-stops").await;
    let upload = Upload::start(owner(0), &device, "a.txt").await;
    expect(upload.put("earlier"), 201).await;
    for query in ["", "&comp=block&blockid=YQ=="] {
        // More than the sockets' buffers hold, so the hub has begun to write when the body breaks.
        let pieces = [
            Ok(data(20_000_000)),
            Err(std::io::Error::other("the device loses power")),
        ];
        let request = upload
            .request(Method::PUT, query)
            .header("Content-Length", "30000000");
        assert!(
            request
                .body(reqwest::Body::wrap_stream(futures::stream::iter(pieces)))
                .send()
                .await
                .is_err()
        );
    }
    blob_error(upload.put_list(&["a"]), 400, "InvalidBlockList").await;
    assert_stored(&owner(1), "files-stops/a.txt", b"earlier").await;
}

#[tokio::test]
async fn invalid_upload_starts_and_reports_are_refused_with_their_cause() {
    let hub = owner(0);
    let device = TestDevice::create("files-start").await;
    let start = |name: &str| post(&hub, &device, "", &json!({ "blobName": name }));
    let longest = "n".repeat(roost_model::limits::MAX_FILE_NAME_CHARS - "files-start/".len());
    for name in ["", "../other/a", "a\nb", &format!("{longest}n")] {
        refused(name, start(name), ErrorCode::ArgumentInvalid).await;
    }
    let report = |body: Value| post(&hub, &device, "/notifications", &body);
    refused(
        "no id",
        report(json!({ "isSuccess": true })),
        ErrorCode::ArgumentNull,
    )
    .await;
    let unknown = report(json!({ "correlationId": "none", "isSuccess": true }));
    refused(
        "an unknown id",
        unknown,
        ErrorCode::InvalidFileUploadCorrelationId,
    )
    .await;

    let first = Upload::start(owner(1), &device, &longest).await;
    for _ in 1..10 {
        expect(start("a"), 200).await;
    }
    refused(
        "the eleventh",
        start("a"),
        ErrorCode::DeviceMaximumActiveFileUploadLimitExceeded,
    )
    .await;
    expect(first.report(&device, false), 204).await;
    expect(start("a"), 200).await;
}

#[tokio::test]
async fn a_device_neither_reads_nor_replaces_the_file_of_a_back_end() {
    let device = TestDevice::create("files-namesake").await;
    let hub = crate::fixture::owner(0);
    expect(
        hub.authorized(Method::PUT, "/admin/files/files-namesake/v1")
            .body("firmware"),
        201,
    )
    .await;
    let upload = Upload::start(hub.clone(), &device, "v1").await;
    blob_error(upload.request(Method::GET, ""), 404, "BlobNotFound").await;
    blob_error(upload.put("forged"), 409, "BlobAlreadyExists").await;
    assert_stored(&hub, "files-namesake/v1", b"firmware").await;
}
