//! Registry cases over HTTPS that the SDK tests do not cover: limits, errors and access through other nodes.

mod bulk;
mod connection;
mod keys;
pub(crate) mod merge;
mod own_modules;
mod queries;
mod scopes;
mod transfer;
mod updates;

use reqwest::{Method, RequestBuilder};
use serde_json::Value;

use crate::fixture::owner;

/// A request with a JSON body to the node with this index.
fn json_request(index: usize, method: Method, path: &str, body: &Value) -> RequestBuilder {
    owner(index).authorized(method, path).json(body)
}

/// Sends a request and returns the status and JSON body.
async fn fetch_json(request: RequestBuilder) -> (u16, Value) {
    let response = request.send().await.unwrap();
    let status = response.status().as_u16();
    (status, response.json().await.unwrap_or_default())
}
