use anyhow::ensure;
use bytes::Bytes;
use futures::future::BoxFuture;
use reqwest::Method;
use roost_harness::ServiceClient;
use serde_json::Value;

use super::node::{Node, TIMEOUT};
use super::request::Request;

const CONTINUATION: &str = "x-ms-continuation";
/// Number of trailing response bytes that are inspected.
const TAIL_BYTES: usize = 1024;

const EMPTY_PAGE_BYTES: usize = "[]".len();

/// An HTTPS request with the owner policy. Its response is read completely.
#[derive(Debug)]
pub(super) struct Https {
    client: ServiceClient,
    method: Method,
    path: String,
    headers: Vec<(&'static str, &'static str)>,
    body: Bytes,
    end: &'static str,
}

impl Https {
    pub(super) fn new(node: &Node, method: Method, path: impl Into<String>) -> Self {
        Self {
            client: node.owner.clone(),
            method,
            path: path.into(),
            headers: Vec::new(),
            body: Bytes::new(),
            end: "",
        }
    }

    pub(super) fn header(mut self, name: &'static str, value: &'static str) -> Self {
        self.headers.push((name, value));
        self
    }

    pub(super) fn json(self, document: &Value) -> Self {
        self.body(document.to_string())
    }

    pub(super) fn body(mut self, body: String) -> Self {
        self.body = body.into();
        self
    }

    /// Requires `text` to occur near the end of the response.
    pub(super) fn expect_in_tail(mut self, text: &'static str) -> Self {
        self.end = text;
        self
    }

    pub(super) async fn send_all(requests: &[Self]) -> anyhow::Result<()> {
        for request in requests {
            request.send().await?;
        }
        Ok(())
    }

    pub(super) async fn send(&self) -> anyhow::Result<()> {
        let mut continuation = None;
        loop {
            let request = self.client.authorized(self.method.clone(), &self.path);
            let mut request = request.timeout(TIMEOUT);
            for (name, value) in &self.headers {
                request = request.header(*name, *value);
            }
            if let Some(token) = continuation.take() {
                request = request.header(CONTINUATION, token);
            }
            if !self.body.is_empty() {
                request = request.body(self.body.clone());
            }
            let mut response = request.send().await?;
            continuation = response.headers().get(CONTINUATION).cloned();
            let status = response.status();
            let mut length = 0;
            let mut tail = Vec::new();
            while let Some(part) = response.chunk().await? {
                length += part.len();
                tail.extend_from_slice(&part[part.len().saturating_sub(TAIL_BYTES)..]);
                tail.drain(..tail.len().saturating_sub(TAIL_BYTES));
            }
            let tail = String::from_utf8_lossy(&tail);
            let is_expected = status.is_success() && tail.contains(self.end);
            ensure!(
                is_expected,
                "{} {}: {status} {tail}",
                self.method,
                self.path
            );
            // An empty page with a continuation token hit its time limit; the query is not finished.
            if continuation.is_none() || length > EMPTY_PAGE_BYTES {
                return Ok(());
            }
        }
    }
}

impl Request for Https {
    fn execute(&mut self) -> BoxFuture<'_, anyhow::Result<()>> {
        Box::pin(self.send())
    }
}

/// Requests that are measured together.
#[derive(Debug)]
pub(super) struct Sequence {
    pub(super) steps: Vec<Https>,
    /// Sent once, after the measurement.
    pub(super) cleanup: Vec<Https>,
}

impl Request for Sequence {
    fn execute(&mut self) -> BoxFuture<'_, anyhow::Result<()>> {
        Box::pin(Https::send_all(&self.steps))
    }

    fn clean_up(&mut self) -> BoxFuture<'_, anyhow::Result<()>> {
        Box::pin(Https::send_all(&self.cleanup))
    }
}
