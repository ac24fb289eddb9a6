//! The HTTP client of webhooks, InfluxDB and object stores, and what its statuses mean.

use std::sync::Arc;
use std::time::Duration;

use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use reqwest::header::RETRY_AFTER;
use reqwest::{Client, RequestBuilder, Response, redirect};
use roost_actors::sink::Verdict;
use roost_model::routing::{Endpoint, Failure, FailureKind, Secret};
use url::{Host, Url};

use crate::dial::{Dialer, Server};
use crate::failure::{misconfigured, transient};
use crate::tls;

/// As much of an answer is read, for its reason.
const ANSWER_BYTES: usize = 4096;

/// A client for requests to `url`. It follows no redirect and uses no proxy: either would lead past the dialer.
pub(crate) fn client(url: &Url, endpoint: &Endpoint, dialer: &Dialer) -> Result<Client, Failure> {
    match url.host() {
        Some(Host::Ipv4(address)) => dialer.permit(address.into())?,
        Some(Host::Ipv6(address)) => dialer.permit(address.into())?,
        _ => {}
    }
    Client::builder()
        .tls_backend_preconfigured(tls::client_config(endpoint).map_err(misconfigured)?)
        .dns_resolver(Arc::new(dialer.clone()))
        .redirect(redirect::Policy::none())
        .no_proxy()
        .user_agent(concat!("roost/", env!("CARGO_PKG_VERSION")))
        .build()
        .map_err(transient)
}

impl Resolve for Dialer {
    fn resolve(&self, name: Name) -> Resolving {
        let (dialer, host) = (self.clone(), name.as_str().to_owned());
        Box::pin(async move {
            let addresses = dialer.resolve(&Server { host, port: 0 }).await?;
            Ok(Box::new(addresses.into_iter()) as Addrs)
        })
    }
}

/// Refuses credentials that [`authorize`] could not send.
pub(crate) fn check_credentials(endpoint: &Endpoint) -> Result<(), String> {
    match &endpoint.token {
        Some(_) if endpoint.username.is_some() => {
            Err("give a token or a username, not both".into())
        }
        Some(token) if token.expose().contains(char::is_control) => {
            Err("token has a line break or another control character".into())
        }
        _ => Ok(()),
    }
}

/// Adds the endpoint's token under `scheme`, or its name and password.
pub(crate) fn authorize(
    request: RequestBuilder,
    endpoint: &Endpoint,
    scheme: &str,
) -> RequestBuilder {
    match (&endpoint.token, &endpoint.username) {
        (Some(token), _) => request.header("authorization", format!("{scheme} {}", token.expose())),
        (None, Some(name)) => {
            request.basic_auth(name, endpoint.password.as_ref().map(Secret::expose))
        }
        (None, None) => request,
    }
}

/// Sends a request. Only the statuses that speak of its content refuse it for good.
pub(crate) async fn post(request: RequestBuilder) -> Result<Verdict, Failure> {
    let response = request
        .send()
        .await
        .map_err(|error| transient(error.without_url()))?;
    let status = response.status();
    let header = response.headers().get(RETRY_AFTER);
    let retry_after = header.and_then(|value| value.to_str().ok()?.trim().parse().ok());
    // Also of a success, so that the connection can be used again.
    let answer = beginning_of(response).await;
    if status.is_success() {
        return Ok(Verdict::Accepted);
    }
    let reason = match answer.trim() {
        "" => format!("HTTP {status}"),
        answer => format!("HTTP {status}: {answer}"),
    };
    let kind = match status.as_u16() {
        400 | 413 | 422 => return Ok(Verdict::Refused(reason)),
        401 | 403 => FailureKind::Unauthorized,
        404 | 410 => FailureKind::NotFound,
        408 | 504 => FailureKind::Timeout,
        429 | 503 => FailureKind::Throttled,
        _ => FailureKind::InternalError,
    };
    Err(Failure {
        retry_after: retry_after.map(Duration::from_secs),
        ..Failure::new(kind, reason)
    })
}

/// Ends with `…` if there may be more, so that a secret is still found that the cut goes through.
async fn beginning_of(mut response: Response) -> String {
    let mut bytes = Vec::new();
    while bytes.len() < ANSWER_BYTES
        && let Ok(Some(chunk)) = response.chunk().await
    {
        bytes.extend_from_slice(&chunk);
    }
    if bytes.len() >= ANSWER_BYTES {
        bytes.truncate(ANSWER_BYTES);
        bytes.extend_from_slice("…".as_bytes());
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_secret_is_masked_where_a_long_answer_is_cut() {
        let endpoint = serde_json::json!({"name": "hook", "token": "t0ken-of-the-hook"});
        let endpoint: Endpoint = serde_json::from_value(endpoint).unwrap();
        let body = format!("{}key t0ken-of-the-hook", " ".repeat(ANSWER_BYTES - 12));
        let answer = beginning_of(http::Response::new(body).into()).await;
        assert_eq!(endpoint.redact(&answer), "key ****…");
    }
}
