//! Sends a request to the hub's nodes until one of them serves it.
//!
//! | failure | a request that is safe to repeat | any other request |
//! |---|---|---|
//! | the node is not ready, or there is no connection | next node | next node |
//! | the node's site is not the hub's primary | next node | next node |
//! | 503 | next ready node | error |
//! | the connection breaks, or the node stops responding | next node | error, which says that the outcome is unknown |

use std::sync::Arc;
use std::time::Duration;

use reqwest::header::{HOST, HeaderValue};
use reqwest::{Method, Request, Response, StatusCode};
use tokio::time::Instant;

use super::{REQUEST_TIMEOUT, ServiceClient};
use crate::service::body::Source;
use crate::service::error::{FailedAttempt, Refusal, ServiceError};
use crate::service::nodes::{Node, Nodes};
use crate::service::transport::without_port;

/// A node is left if a caller cancels a request after waiting this long for it.
const CANCELLED_AFTER: Duration = Duration::from_secs(5);

/// The paths at which `POST` only reads, or has the same effect when repeated.
const REPEATABLE_POSTS: [&str; 8] = [
    "/admin/backup/hold",
    "/admin/routing/routes/%24testall",
    "/admin/routing/routes/%24testnew",
    "/admin/token-test",
    "/configurations/testQueries",
    "/devices/query",
    "/enrollmentGroups/query",
    "/enrollments/query",
];

/// Why a node did not serve a request.
enum Failure {
    /// The request did not reach the node, or the node refused it unread.
    NotSent(ServiceError),
    /// The node may have carried the request out.
    Unanswered(ServiceError),
    Unavailable(ServiceError),
    /// Every node would respond the same.
    Final(ServiceError),
}

/// Leaves a node when a request that has waited long for it is dropped.
struct Pending<'a> {
    nodes: &'a Nodes,
    node: &'a Arc<Node>,
    /// `None` once the request has ended.
    since: Option<Instant>,
}

impl ServiceClient {
    /// Returns a successful response, and the node that sent it. No attempt begins after the request's timeout.
    pub(super) async fn execute(
        &self,
        request: Request,
    ) -> Result<(Response, Arc<Node>), ServiceError> {
        let is_repeatable = is_repeatable(&request);
        let started = Instant::now();
        let timeout = request.timeout().copied().unwrap_or(REQUEST_TIMEOUT);
        let mut failed = Vec::new();
        let mut next = Some(request);
        while let Some(request) = next.take()
            && let Some(node) = self.nodes.choose(&mut failed).await
        {
            // A streamed body cannot be sent again.
            let copy = request.try_clone();
            let (error, may_repeat) = match self.attempt(&node, request, is_repeatable).await {
                Ok(response) => return Ok((response, node)),
                Err(Failure::Final(error)) => return Err(error),
                Err(Failure::NotSent(error)) => (error, true),
                Err(Failure::Unanswered(error)) if !is_repeatable => {
                    (ServiceError::Unconfirmed(Box::new(error)), false)
                }
                Err(Failure::Unanswered(error) | Failure::Unavailable(error)) => {
                    (error, is_repeatable)
                }
            };
            self.nodes.leave(&node);
            if !may_repeat {
                return Err(error);
            }
            failed.push(FailedAttempt {
                address: node.address.to_string(),
                error: Arc::new(error),
            });
            next = copy.filter(|_| started.elapsed() < timeout);
        }
        Err(ServiceError::from_attempts(failed))
    }

    async fn attempt(
        &self,
        node: &Arc<Node>,
        mut request: Request,
        is_repeatable: bool,
    ) -> Result<Response, Failure> {
        self.direct(&mut request, &node.address.host)
            .map_err(Failure::NotSent)?;
        let mut pending = Pending {
            nodes: &self.nodes,
            node,
            since: Some(Instant::now()),
        };
        let sent = tokio::select! {
            biased;
            sent = node.http.execute(request) => sent.map_err(|error| {
                if error.is_connect() {
                    Failure::NotSent(node.failure(&error))
                } else {
                    Failure::Unanswered(node.failure(&error))
                }
            }),
            error = self.nodes.watch(node, is_repeatable) => Err(Failure::Unanswered(error)),
        };
        pending.end();
        let mut response = sent?;
        let status = response.status();
        if status.is_success() {
            response.extensions_mut().insert(Source {
                nodes: Arc::clone(&self.nodes),
                node: Arc::clone(node),
                is_repeatable,
            });
            return Ok(response);
        }
        let headers = response.headers().clone();
        let body = response.text().await.unwrap_or_default();
        let refusal = Refusal::new(status, &body).with_headers(&headers);
        let refusal = refusal.with_key(self.credential.is_key());
        let is_at_standby = refusal.is_at_standby();
        let error = ServiceError::Refused(refusal);
        Err(match status {
            _ if is_at_standby => Failure::NotSent(error),
            StatusCode::SERVICE_UNAVAILABLE => Failure::Unavailable(error),
            _ => Failure::Final(error),
        })
    }

    /// Directs a request to `host[:port]`.
    fn direct(&self, request: &mut Request, host: &str) -> Result<(), ServiceError> {
        let invalid = || ServiceError::InvalidAddress(host.to_owned());
        let url = request.url();
        let query = url.query().unwrap_or_default();
        let url = format!("https://{host}{}?{query}", url.path());
        *request.url_mut() = url.parse().map_err(|_| invalid())?;
        if !self.credential.is_key() {
            // Without a SAS token, which names its hub, the `Host` header must select the hub.
            let port = &host[without_port(host).len()..];
            let value = HeaderValue::try_from(format!("{}{port}", self.host()));
            let value = value.map_err(|_| invalid())?;
            request.headers_mut().insert(HOST, value);
        }
        Ok(())
    }
}

impl Pending<'_> {
    fn end(&mut self) {
        self.since = None;
    }
}

impl Drop for Pending<'_> {
    fn drop(&mut self) {
        if self.since.is_some_and(|at| at.elapsed() >= CANCELLED_AFTER) {
            self.nodes.leave(self.node);
        }
    }
}

/// Returns whether a request may be sent again although it may have been carried out.
///
/// Most `PUT` and `DELETE` requests may not: a second one could undo another client's change, or be refused because
/// the first has succeeded.
fn is_repeatable(request: &Request) -> bool {
    let url = request.url();
    let path = url.path();
    match *request.method() {
        // These requests lock a message.
        Method::GET => !path.starts_with("/messages/serviceBound/"),
        Method::POST => REPEATABLE_POSTS.contains(&path),
        Method::PUT => {
            let mut query = url.query_pairs();
            path.starts_with("/admin/backup/slots/")
                || query.any(|(name, value)| name == "dryRun" && value == "true")
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_reads_and_idempotent_changes_are_repeated() {
        for (method, path, expected) in [
            (Method::GET, "/devices/a", true),
            (Method::GET, "/messages/serviceBound/feedback", false),
            (Method::POST, "/devices/query", true),
            (Method::POST, "/twins/a/streams/query", false),
            (Method::POST, "/twins/a/methods", false),
            (Method::POST, "/devices/a/messages/devicebound", false),
            (Method::PUT, "/admin/backup/slots/archive", true),
            (Method::PUT, "/jobs/v2/a?dryRun=true", true),
            (Method::PUT, "/jobs/v2/a", false),
            (Method::PUT, "/devices/query", false),
            (Method::DELETE, "/admin/backup/slots/archive", false),
        ] {
            let url = format!("https://hub.example{path}").parse().unwrap();
            assert_eq!(
                is_repeatable(&Request::new(method, url)),
                expected,
                "{path}"
            );
        }
    }
}
