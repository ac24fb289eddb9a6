//! Boundary tests: a value at a limit is accepted, and one past it gets the documented error and changes nothing.
//!
//! Cloud-to-device limits are in `c2d/limits.rs`, reported property limits in `mqtt/twins.rs`, and AMQP limits in
//! `amqp/limits.rs`.

mod access;
mod changed;
mod coverage;
mod groups;
mod identities;
mod indexes;
mod keys;
mod methods;
mod open_files;
mod queries;
mod queues;
mod registry;
mod telemetry;
mod timeouts;
mod twins;

use reqwest::{Method, RequestBuilder};
use serde_json::Value;

use crate::fixture::owner;

/// A request of the hub's owner with a JSON body.
fn json_request(method: Method, path: &str, body: &Value) -> RequestBuilder {
    owner(0).authorized(method, path).json(body)
}

/// Sends a request, asserts a 2xx status and returns the JSON body.
async fn expect_success(case: &str, request: RequestBuilder) -> Value {
    let response = request.send().await.unwrap();
    let status = response.status();
    let text = response.text().await.unwrap();
    assert!(status.is_success(), "{case}: {status} {text}");
    serde_json::from_str(&text).unwrap_or_default()
}
