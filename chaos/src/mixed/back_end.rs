//! A back end that sends requests to the nodes round-robin.

use std::sync::Arc;

use reqwest::{Method, RequestBuilder, Response};
use roost_model::DeviceId;
use serde_json::Value;

use super::journal::{NOT_SENT, Outcome};
use super::ledger::TwinVersions;
use crate::harness::ServiceClient;

#[derive(Debug, Clone)]
pub(super) struct BackEnd {
    nodes: Arc<[ServiceClient]>,
    node_index: usize,
}

/// A successful response.
#[derive(Debug)]
pub(super) struct Reply {
    pub(super) status: u16,
    /// The ETag, without quotes.
    pub(super) etag: String,
    /// The JSON body, or null if there is none.
    pub(super) body: Value,
}

impl BackEnd {
    /// The first request goes to the node after index `node_index`.
    pub(super) fn new(nodes: Arc<[ServiceClient]>, node_index: usize) -> Self {
        Self { nodes, node_index }
    }

    /// Sends a request once, to the next node.
    pub(super) async fn send_request(
        &mut self,
        request: impl FnOnce(&ServiceClient) -> RequestBuilder,
    ) -> Outcome<Reply> {
        self.node_index += 1;
        let node = &self.nodes[self.node_index % self.nodes.len()];
        match request(node).send().await {
            Ok(response) => outcome(response).await,
            Err(error) if error.is_connect() => Outcome::Refused(NOT_SENT.to_owned()),
            Err(error) => Outcome::Unknown(format!("{error:?}")),
        }
    }
}

async fn outcome(response: Response) -> Outcome<Reply> {
    let status = response.status();
    let header = |name: &str| {
        let value = response
            .headers()
            .get(name)
            .and_then(|value| value.to_str().ok());
        value.unwrap_or_default().trim_matches('"').to_owned()
    };
    let etag = header("ETag");
    let error = header("iothub-errorcode");
    let body = match response.bytes().await {
        Ok(body) => body,
        // An incomplete response counts as an unknown outcome.
        Err(error) => return Outcome::Unknown(format!("{error:?}")),
    };
    if status.is_success() {
        let body = serde_json::from_slice(&body).unwrap_or_default();
        let status = status.as_u16();
        return Outcome::Acked(Reply { status, etag, body });
    }
    let text = format!("{} {error}", status.as_u16());
    let text = text.trim_end().to_owned();
    if status.is_client_error() {
        Outcome::Refused(text)
    } else {
        Outcome::Unknown(text)
    }
}

impl<A> Outcome<A> {
    /// Maps the value of a successful outcome.
    pub(super) fn map<B>(self, read: impl FnOnce(A) -> B) -> Outcome<B> {
        match self {
            Outcome::Acked(response) => Outcome::Acked(read(response)),
            Outcome::Refused(why) => Outcome::Refused(why),
            Outcome::Unknown(why) => Outcome::Unknown(why),
        }
    }
}

impl Reply {
    /// Returns the versions of the twin in the response body.
    pub(super) fn twin_versions(&self) -> TwinVersions {
        let number = |value: &Value| value.as_u64().unwrap_or_default();
        let properties = &self.body["properties"];
        TwinVersions {
            version: self.body["version"].as_u64(),
            desired: number(&properties["desired"]["$version"]),
            reported: number(&properties["reported"]["$version"]),
        }
    }
}

/// Builds a request that is conditional on `etag`.
pub(super) fn if_match(
    node: &ServiceClient,
    method: Method,
    path: &str,
    etag: &Value,
) -> RequestBuilder {
    let tag = etag.as_str().unwrap_or_default();
    node.authorized(method, path)
        .header("If-Match", format!("\"{tag}\""))
}

/// Returns the URL path of a device's twin. The workload's device ids need no percent-encoding.
pub(super) fn twin_path(device: &DeviceId) -> String {
    format!("/twins/{device}")
}
