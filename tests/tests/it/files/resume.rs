//! A device continues an upload under a new URL.

use super::*;
use crate::fixture::owner;

fn get_list(upload: &Upload, kind: &str) -> RequestBuilder {
    upload.request(
        Method::GET,
        &format!("&comp=blocklist&blocklisttype={kind}"),
    )
}

#[tokio::test]
async fn an_upload_resumes_after_a_reboot_or_a_reported_failure() {
    let device = TestDevice::create("files-resume").await;
    let rebooted = Upload::start(owner(0), &device, "log").await;
    expect(rebooted.put_block("a", "one "), 201).await;
    let failed = Upload::start(owner(1), &device, "log").await;
    expect(failed.put_block("b", "two "), 201).await;
    expect(failed.report(&device, false), 204).await;

    let other = Upload::start(owner(2), &device, "other").await;
    blob_error(get_list(&other, "all"), 404, "BlobNotFound").await;
    blob_error(get_list(&other, "any"), 400, "InvalidQueryParameterValue").await;
    blob_error(other.put_list(&["a"]), 400, "InvalidBlockList").await;

    let last = Upload::start(owner(2), &device, "log").await;
    let xml = expect(get_list(&last, "all"), 200)
        .await
        .text()
        .await
        .unwrap();
    let expected = "<BlockList><CommittedBlocks></CommittedBlocks><UncommittedBlocks>\
        <Block><Name>YQ==</Name><Size>4</Size></Block><Block><Name>Yg==</Name><Size>4</Size></Block>\
        </UncommittedBlocks></BlockList>";
    assert!(xml.ends_with(expected), "{xml}");
    expect(last.put_block("c", "three"), 201).await;
    expect(last.put_list(&["a", "b", "c"]), 201).await;
    expect(last.report(&device, true), 204).await;

    let empty = Upload::start(owner(0), &device, "log").await;
    let xml = expect(get_list(&empty, "uncommitted"), 200)
        .await
        .text()
        .await
        .unwrap();
    assert!(!xml.contains("<Block>"), "{xml}");
    expect(empty.report(&device, true), 204).await;
    assert_stored(&owner(1), "files-resume/log", b"one two three").await;
}

#[tokio::test]
async fn a_later_upload_appends_to_the_committed_blocks_of_a_file() {
    let device = TestDevice::create("files-append").await;
    let mut ids = Vec::new();
    for (node, (id, text)) in [("a", "one "), ("b", "two "), ("c", "three")]
        .into_iter()
        .enumerate()
    {
        let upload = Upload::start(owner(node), &device, "log").await;
        expect(upload.put_block(id, text), 201).await;
        blob_error(upload.put_list(&[id, "z"]), 400, "InvalidBlockList").await;
        ids.push(id);
        expect(upload.put_list(&ids), 201).await;
        expect(upload.report(&device, true), 204).await;
    }
    assert_stored(&owner(0), "files-append/log", b"one two three").await;

    println!("an uncommitted block takes precedence");
    let upload = Upload::start(owner(0), &device, "log").await;
    expect(upload.put_block("b", "2 "), 201).await;
    expect(upload.put_list(&ids), 201).await;
    assert_stored(&owner(1), "files-append/log", b"one 2 three").await;
}
