//! File upload as devices, back ends and operators see it. Tests that kill nodes are in `chaos`.

mod back_end;
mod clients;
mod limits;
mod object_store;
mod refused;
mod resume;
mod revocation;
mod sdk;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use reqwest::{Method, RequestBuilder, Response};
use roost_harness::ServiceClient;
use roost_model::file::FileName;
use serde_json::{Value, json};

use crate::fixture::TestDevice;

/// An upload that a device has started.
struct Upload {
    hub: ServiceClient,
    /// The hub's response to the start request.
    info: Value,
    /// The path of its URL, which a test may encode differently.
    path: String,
}

/// A device's POST below `/devices/{id}/files`.
fn post(hub: &ServiceClient, device: &TestDevice, rest: &str, body: &Value) -> RequestBuilder {
    let request = hub.request(Method::POST, &format!("/devices/{}/files{rest}", device.id));
    request
        .header("Authorization", device.credential.token())
        .json(body)
}

/// The path of a file below `folder`.
fn path_of(folder: &str, name: &str) -> String {
    format!("{folder}/{}", FileName::parse(name).unwrap().encoded())
}

/// Bytes in which no two blocks are alike.
fn data(length: usize) -> Vec<u8> {
    let pattern: Vec<u8> = (0..10_007_u32).map(|at| (at * at % 251) as u8).collect();
    let mut bytes = pattern.repeat(length.div_ceil(pattern.len()));
    bytes.truncate(length);
    bytes
}

async fn expect(request: RequestBuilder, status: u16) -> Response {
    let response = request.send().await.unwrap();
    if response.status() != status {
        panic!(
            "expected {status}: {} {}",
            response.status(),
            response.text().await.unwrap()
        );
    }
    response
}

fn header<'a>(response: &'a Response, name: &str) -> &'a str {
    let value = response.headers().get(name);
    value
        .unwrap_or_else(|| panic!("no {name} in {response:?}"))
        .to_str()
        .unwrap()
}

/// Asserts an error of the Blob protocol, and returns its body.
async fn blob_error(request: RequestBuilder, status: u16, code: &str) -> String {
    let response = expect(request, status).await;
    assert_eq!(header(&response, "x-ms-error-code"), code);
    assert_eq!(header(&response, "content-type"), "application/xml");
    let body = response.text().await.unwrap();
    assert!(
        body.contains(&format!("<Error><Code>{code}</Code><Message>")),
        "{body}"
    );
    body
}

/// Asserts that a back end reads these bytes under this name.
async fn assert_stored(hub: &ServiceClient, name: &str, expected: &[u8]) {
    let mut response = expect(
        hub.authorized(Method::GET, &path_of("/admin/files", name)),
        200,
    )
    .await;
    let mut rest = expected;
    while let Some(bytes) = response.chunk().await.unwrap() {
        rest = rest
            .strip_prefix(&bytes[..])
            .unwrap_or_else(|| panic!("{name} has other bytes"));
    }
    assert_eq!(rest.len(), 0, "{name} is too short");
}

/// The names and sizes of the files with this prefix.
async fn listed(hub: &ServiceClient, prefix: &str) -> Vec<(String, u64)> {
    let request = hub
        .authorized(Method::GET, "/admin/files")
        .query(&[("prefix", prefix)]);
    let page: Value = expect(request, 200).await.json().await.unwrap();
    let entry = |file: &Value| {
        (
            file["name"].as_str().unwrap().to_owned(),
            file["sizeInBytes"].as_u64().unwrap(),
        )
    };
    page["value"]
        .as_array()
        .unwrap()
        .iter()
        .map(entry)
        .collect()
}

async fn delete(hub: &ServiceClient, name: &str) {
    expect(
        hub.authorized(Method::DELETE, &path_of("/admin/files", name)),
        204,
    )
    .await;
}

impl Upload {
    async fn start(hub: ServiceClient, device: &TestDevice, name: &str) -> Upload {
        let started = expect(post(&hub, device, "", &json!({ "blobName": name })), 200).await;
        let info: Value = started.json().await.unwrap();
        let path = path_of("/files", info["blobName"].as_str().unwrap());
        Upload { hub, info, path }
    }

    fn field(&self, name: &str) -> &str {
        self.info[name].as_str().unwrap()
    }

    /// A request with the token, and `query` after it.
    fn request(&self, method: Method, query: &str) -> RequestBuilder {
        self.hub.request(
            method,
            &format!("{}{}{query}", self.path, self.field("sasToken")),
        )
    }

    fn put(&self, body: impl Into<reqwest::Body>) -> RequestBuilder {
        self.request(Method::PUT, "")
            .header("x-ms-blob-type", "BlockBlob")
            .body(body)
    }

    fn put_block(&self, id: &str, body: impl Into<reqwest::Body>) -> RequestBuilder {
        self.request(
            Method::PUT,
            &format!("&comp=block&blockid={}", STANDARD.encode(id)),
        )
        .body(body)
    }

    fn put_list(&self, ids: &[&str]) -> RequestBuilder {
        let entries = ids
            .iter()
            .map(|id| format!("<Latest>{}</Latest>", STANDARD.encode(id)));
        let xml = format!(
            "<BlockList>{}</BlockList>",
            Vec::from_iter(entries).join("\r\n")
        );
        self.request(Method::PUT, "&comp=blocklist").body(xml)
    }

    fn report(&self, device: &TestDevice, is_success: bool) -> RequestBuilder {
        let result =
            json!({ "correlationId": self.field("correlationId"), "isSuccess": is_success });
        post(&self.hub, device, "/notifications", &result)
    }
}
