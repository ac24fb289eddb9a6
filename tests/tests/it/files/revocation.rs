//! An upload's URL is revoked with the credential that requested it.

use reqwest::Method;

use super::{Upload, expect};
use crate::cli::roost;
use crate::fixture::{TestDevice, owner};

#[tokio::test]
async fn an_upload_url_is_revoked_with_the_key_that_requested_it() {
    let device = TestDevice::create("files-key").await;
    let upload = Upload::start(owner(1), &device, "log").await;
    roost(&[
        "device",
        "regenerate-key",
        "files-key",
        "--key",
        "secondary",
    ])
    .await;
    expect(upload.put_block("a", "data"), 201).await;
    roost(&["device", "regenerate-key", "files-key", "--key", "primary"]).await;
    for request in [
        upload.put("data"),
        upload.put_list(&["a"]),
        upload.request(Method::GET, ""),
    ] {
        expect(request, 403).await;
    }
}

#[tokio::test]
async fn a_gateways_upload_url_for_its_child_is_revoked_with_the_gateway() {
    let mut child = TestDevice::create("files-child").await;
    child.credential = child.add_gateway("files-gateway").await;
    let upload = Upload::start(owner(1), &child, "log").await;
    expect(upload.put_block("a", "data"), 201).await;
    roost(&["device", "disable", "files-gateway"]).await;
    expect(upload.put_list(&["a"]), 403).await;
}
