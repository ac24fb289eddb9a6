use std::sync::Arc;

use anyhow::Context as _;
use reqwest::{Method, RequestBuilder, StatusCode};
use roost_model::DeviceId;
use serde_json::json;

use crate::harness::uploads::{Uploads, content};
use crate::harness::{ServiceClient, Timeout, until};
use crate::mixed::back_end::{BackEnd, Reply};
use crate::mixed::journal::Outcome;
use crate::mixed::stage::Ticker;

/// The number of file names that a device cycles through.
const NAMES: u64 = 41;
const ATTEMPTS: usize = 3;
/// Block ids that are valid Base64 and need no percent-encoding.
const BLOCK_IDS: [&str; 3] = ["AAAA", "BBBB", "CCCC"];
const READ_TIMEOUT: Timeout = Timeout::seconds(180);

/// Repeatedly uploads files for a device in blocks, sending each block to the next node.
pub(in crate::mixed) async fn write(
    uploads: Arc<Uploads>,
    device: DeviceId,
    mut back_end: BackEnd,
    mut ticker: Ticker,
) {
    let path = format!("/devices/{device}/files");
    let mut number = 0;
    while ticker.next().await {
        number += 1;
        let blob = json!({"blobName": (number % NAMES).to_string()});
        let start = back_end.send_request(|node| node.authorized(Method::POST, &path).json(&blob));
        let Outcome::Acked(Reply { body: grant, .. }) = start.await else {
            continue;
        };
        let [name, token] =
            ["blobName", "sasToken"].map(|key| grant[key].as_str().unwrap_or_default());
        uploads.begin(name, Some(number));
        let is_stored = put(&mut back_end, &format!("/files/{name}{token}"), number).await;
        if is_stored {
            uploads.acknowledge(name, Some(number));
        }
        let report = json!({"correlationId": grant["correlationId"], "isSuccess": is_stored});
        let path = format!("{path}/notifications");
        retry(&mut back_end, |node| {
            node.authorized(Method::POST, &path).json(&report)
        })
        .await;
    }
}

async fn put(back_end: &mut BackEnd, url: &str, number: u64) -> bool {
    let bytes = content(number);
    let mut list = "<BlockList>".to_owned();
    for (id, block) in BLOCK_IDS.iter().zip(bytes.chunks(bytes.len().div_ceil(3))) {
        let url = format!("{url}&comp=block&blockid={id}");
        if !retry(back_end, |node| {
            node.request(Method::PUT, &url).body(block.to_vec())
        })
        .await
        {
            return false;
        }
        list.extend(["<Latest>", id, "</Latest>"]);
    }
    let url = format!("{url}&comp=blocklist");
    let list = list + "</BlockList>";
    retry(back_end, |node| {
        node.request(Method::PUT, &url).body(list.clone())
    })
    .await
}

/// Tries the request on successive nodes. Returns whether one of them acknowledged it.
async fn retry(back_end: &mut BackEnd, request: impl Fn(&ServiceClient) -> RequestBuilder) -> bool {
    for _ in 0..ATTEMPTS {
        if let Outcome::Acked(_) = back_end.send_request(&request).await {
            return true;
        }
    }
    false
}

/// Reads every file at every node, and describes the files that do not match the acknowledged uploads.
pub(in crate::mixed) async fn audit(
    uploads: &Uploads,
    nodes: &[ServiceClient],
) -> anyhow::Result<Vec<String>> {
    let mut broken = Vec::new();
    for name in uploads.names() {
        for node in nodes {
            let bytes = until("a file", READ_TIMEOUT, || read(node, &name)).await;
            let bytes = bytes.with_context(|| format!("file {name} cannot be read"))?;
            broken.extend(uploads.check(&name, bytes.as_deref()));
        }
    }
    Ok(broken)
}

async fn read(node: &ServiceClient, name: &str) -> anyhow::Result<Option<Vec<u8>>> {
    let request = node.authorized(Method::GET, &format!("/admin/files/{name}"));
    let response = request.send().await?;
    if response.status() == StatusCode::NOT_FOUND {
        return Ok(None);
    }
    Ok(Some(response.error_for_status()?.bytes().await?.to_vec()))
}
