//! The HTTP client for webhooks, Alertmanager, InfluxDB and object stores, and the classification of response statuses.

use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use reqwest::header::{HeaderMap, HeaderName, HeaderValue, LOCATION, RETRY_AFTER};
use reqwest::{Client, RequestBuilder, Response, StatusCode, redirect};
use roost_actors::sink::{Cause, SinkError, Verdict};
use roost_model::Timestamp;
use roost_model::routing::{Endpoint, FailureKind, Secret};
use url::{Host, Url};

use crate::dial::{Dialer, Server};
use crate::failure::{Deadline, transient};
use crate::invalid::{InvalidSetting, invalid};
use crate::tls::Tls;

/// The number of response bytes read for an error message.
const MAX_ERROR_BODY_BYTES: usize = 1024;
const RESERVED_HEADERS: [&str; 4] = [
    "host",
    "content-type",
    "content-length",
    "transfer-encoding",
];

/// The causes that the error responses of web servers, InfluxDB and object stores reveal.
pub(crate) const RESPONSE_CAUSES: &[(&str, Cause)] = &[
    ("to an HTTPS server", Cause::HttpsRequired),
    ("sent to HTTPS port", Cause::HttpsRequired),
    ("AuthorizationHeaderMalformed", Cause::WrongRegion),
    ("PermanentRedirect", Cause::WrongRegion),
    ("AccessDenied", Cause::MissingRight),
    ("AuthorizationPermissionMismatch", Cause::MissingRight),
    ("UnauthorizedAccess", Cause::MissingRight),
    ("not authorized to write", Cause::MissingRight),
];

/// The credentials of an HTTP request.
pub(crate) enum Credentials {
    None,
    Token(Secret),
    Basic(String, Option<Secret>),
}

/// Builds a client for requests to `url`. It follows no redirect and uses no proxy: either would bypass the dialer's
/// check for denied networks.
pub(crate) fn client(url: &Url, tls: &Tls, dialer: &Dialer) -> Result<Client, SinkError> {
    match url.host() {
        Some(Host::Ipv4(address)) => dialer.check_allowed(address.into())?,
        Some(Host::Ipv6(address)) => dialer.check_allowed(address.into())?,
        _ => {}
    }
    Client::builder()
        .tls_backend_preconfigured(tls.config())
        .dns_resolver(Arc::new(dialer.clone()))
        .redirect(redirect::Policy::none())
        .no_proxy()
        .user_agent(concat!("roost/", env!("CARGO_PKG_VERSION")))
        .build()
        .map_err(transient)
}

impl Resolve for Dialer {
    fn resolve(&self, name: Name) -> Resolving {
        let dialer = self.clone();
        let host = name.as_str().to_owned();
        Box::pin(async move {
            let addresses = dialer.resolve(&Server { host, port: 0 }).await?;
            Ok(Box::new(addresses.into_iter()) as Addrs)
        })
    }
}

impl Credentials {
    pub(crate) fn parse(endpoint: &Endpoint) -> Result<Self, InvalidSetting> {
        match (&endpoint.token, &endpoint.username) {
            (Some(_), Some(_)) => Err(InvalidSetting::Exclusive("token and username")),
            (Some(token), None) if token.expose().contains(char::is_control) => Err(invalid(
                "token",
                "must have no line break or other control character",
            )),
            (Some(token), None) => Ok(Self::Token(token.clone())),
            (None, Some(name)) => Ok(Self::Basic(name.clone(), endpoint.password.clone())),
            (None, None) => Ok(Self::None),
        }
    }

    /// Adds the `Authorization` header, using `scheme` for tokens.
    pub(crate) fn authorize(&self, request: RequestBuilder, scheme: &str) -> RequestBuilder {
        match self {
            Self::Token(token) => {
                request.header("authorization", format!("{scheme} {}", token.expose()))
            }
            Self::Basic(name, password) => {
                request.basic_auth(name, password.as_ref().map(Secret::expose))
            }
            Self::None => request,
        }
    }
}

/// Parses the endpoint's extra headers.
pub(crate) fn headers(endpoint: &Endpoint) -> Result<HeaderMap, InvalidSetting> {
    let configured = endpoint.headers.iter().flatten();
    let parsed = configured.map(|(name, value)| {
        match (
            HeaderName::try_from(name),
            HeaderValue::try_from(value.expose()),
        ) {
            (Ok(name), _) if RESERVED_HEADERS.contains(&name.as_str()) => {
                Err(invalid("headers", format!("the hub sets {name} itself")))
            }
            (Ok(name), Ok(value)) => Ok((name, value)),
            _ => Err(invalid(
                "headers",
                format!("{name:.64} has a character that HTTP does not allow"),
            )),
        }
    });
    parsed.collect()
}

/// Sends a request. The verdict is `Accepted` if `is_accepted` holds for the status, and `Refused` if the status
/// indicates an invalid request body.
pub(crate) async fn post(
    request: RequestBuilder,
    is_accepted: fn(StatusCode) -> bool,
    now: Timestamp,
) -> Verdict {
    post_and_read(request, is_accepted, now)
        .await
        .err()
        .unwrap_or(Verdict::Accepted)
}

/// Like [`post`], but returns the start of the response's body instead of `Accepted`.
pub(crate) async fn post_and_read(
    request: RequestBuilder,
    is_accepted: fn(StatusCode) -> bool,
    now: Timestamp,
) -> Result<String, Verdict> {
    let deadline = Deadline::start();
    let sent = async {
        request
            .send()
            .await
            .map_err(|error| transient(error.without_url()))
    };
    let response = deadline.run(sent).await.map_err(Verdict::Failed)?;
    let status = response.status();
    let header = |name| {
        response
            .headers()
            .get(name)
            .and_then(|value| value.to_str().ok())
    };
    let retry_after = header(RETRY_AFTER).and_then(|value| parse_retry_after(value, now));
    let note = match header(LOCATION) {
        Some(location) if status.is_redirection() => {
            format!(" to {location}, and redirects are not followed")
        }
        _ if status.is_success() => {
            ", which is not the expected response to a write; check the url".to_owned()
        }
        _ => String::new(),
    };
    // Read the body on success too, so that the connection can be reused.
    let content = deadline
        .run(async { Ok(read_body_prefix(response).await) })
        .await
        .unwrap_or_default();
    if is_accepted(status) {
        return Ok(content);
    }
    let cause = Cause::find(&content, RESPONSE_CAUSES);
    let reason = match content.trim() {
        "" => format!("HTTP {status}{note}"),
        content => format!("HTTP {status}{note}: {content}"),
    };
    let kind = match status.as_u16() {
        400 | 413 | 422 => return Err(Verdict::Refused(reason, cause)),
        401 | 403 => FailureKind::Unauthorized,
        200..400 | 404 | 410 => FailureKind::NotFound,
        408 | 504 => FailureKind::Timeout,
        429 | 503 => FailureKind::Throttled,
        _ => FailureKind::InternalError,
    };
    Err(Verdict::Failed(SinkError {
        retry_after,
        cause,
        ..SinkError::new(kind, reason)
    }))
}

/// Reads a body of at most `max_bytes`.
pub(crate) async fn read_body(mut response: Response, max_bytes: usize) -> Result<Vec<u8>, String> {
    let error_reason = |error: reqwest::Error| transient(error.without_url()).reason;
    let mut content = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(error_reason)? {
        if content.len() + chunk.len() > max_bytes {
            return Err(format!("the response has more than {max_bytes} bytes"));
        }
        content.extend_from_slice(&chunk);
    }
    Ok(content)
}

/// Parses `Retry-After`, which is either a number of seconds or an HTTP timestamp (RFC 9110, 10.2.3).
fn parse_retry_after(value: &str, now: Timestamp) -> Option<Duration> {
    let until_date = || {
        let date = httpdate::parse_http_date(value.trim()).ok()?;
        Some(Timestamp::from_secs(date.duration_since(UNIX_EPOCH).ok()?.as_secs()).since(now))
    };
    value
        .trim()
        .parse()
        .ok()
        .map(Duration::from_secs)
        .or_else(until_date)
}

/// Reads the start of the body. Truncation is marked with `…`, so that redaction recognizes a truncated secret.
pub(crate) async fn read_body_prefix(mut response: Response) -> String {
    let mut bytes = Vec::new();
    while bytes.len() < MAX_ERROR_BODY_BYTES
        && let Ok(Some(chunk)) = response.chunk().await
    {
        bytes.extend_from_slice(&chunk);
    }
    if bytes.len() >= MAX_ERROR_BODY_BYTES {
        bytes.truncate(MAX_ERROR_BODY_BYTES);
        bytes.extend_from_slice("…".as_bytes());
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_is_read_in_both_forms() {
        let now = Timestamp::parse_iso("2026-05-01T10:00:00Z").unwrap();
        for value in ["120", "Fri, 01 May 2026 10:02:00 GMT"] {
            assert_eq!(
                parse_retry_after(value, now),
                Some(Duration::from_secs(120))
            );
        }
        assert_eq!(parse_retry_after("soon", now), None);
    }

    #[tokio::test]
    async fn a_secret_is_redacted_where_a_long_response_is_truncated() {
        let endpoint = serde_json::json!({"name": "hook", "token": "t0ken-of-the-hook"});
        let endpoint: Endpoint = serde_json::from_value(endpoint).unwrap();
        let body = format!(
            "{}key t0ken-of-the-hook",
            " ".repeat(MAX_ERROR_BODY_BYTES - 12)
        );
        let content = read_body_prefix(http::Response::new(body).into()).await;
        assert_eq!(endpoint.redact(&content), "key ****…");
    }
}
