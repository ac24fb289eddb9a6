//! Retries every request of an archive. Unlike a route, a restore has no caller that could cheaply start over.
//!
//! A retry may repeat a write that succeeded without a response. The store then refuses it as a conflict, which the
//! caller must expect.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use http::{Method, StatusCode};
use object_store::client::{HttpError, HttpErrorKind, HttpRequest};
use roost_model::exponential_backoff;

const MIN_BACKOFF: Duration = Duration::from_millis(50);
const MAX_BACKOFF: Duration = Duration::from_secs(8);
/// The backoffs between these attempts add up to about 30 seconds.
const MAX_ATTEMPTS: u32 = 11;
/// The attempts to connect to a store that has never responded, whose address or certificate is probably wrong.
const MAX_FIRST_ATTEMPTS: u32 = 4;
const MAX_TIMEOUTS: u32 = 3;
/// How long a store may be silent during a read.
const READ_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a store may be silent during a write. It must allow for sending `WRITE_TIMEOUT_BYTES`.
const WRITE_TIMEOUT: Duration = Duration::from_secs(120);
const WRITE_TIMEOUT_BYTES: usize = 8 << 20;

/// The retry state that the requests to one store share.
#[derive(Debug, Default)]
pub(super) struct Retries {
    has_responded: AtomicBool,
}

/// A response with its whole body.
pub(super) type Response = http::Response<Vec<u8>>;

impl Retries {
    /// Calls `send` until it gets a final response, or no attempt is left. Returns the last outcome.
    pub(super) async fn run<F: Future<Output = Result<Response, HttpError>>>(
        &self,
        send: impl Fn() -> F,
    ) -> Result<Response, HttpError> {
        let (mut attempts, mut timeouts) = (0, 0);
        loop {
            let outcome = send().await;
            attempts += 1;
            let is_final = match outcome.as_ref().map_err(HttpError::kind) {
                Ok(response) => {
                    self.has_responded.store(true, Ordering::Relaxed);
                    !is_transient(response)
                }
                Err(HttpErrorKind::Timeout) => {
                    timeouts += 1;
                    timeouts >= MAX_TIMEOUTS
                }
                Err(HttpErrorKind::Connect) => {
                    attempts >= MAX_FIRST_ATTEMPTS && !self.has_responded.load(Ordering::Relaxed)
                }
                Err(_) => false,
            };
            if is_final || attempts >= MAX_ATTEMPTS {
                return outcome;
            }
            tokio::time::sleep(exponential_backoff(MIN_BACKOFF, MAX_BACKOFF, attempts - 1)).await;
        }
    }
}

/// Returns how long to wait for the head of the response to `request`, and for each piece of its body.
pub(super) fn idle_timeout(request: &HttpRequest) -> Duration {
    if [Method::GET, Method::HEAD].contains(request.method()) {
        return READ_TIMEOUT;
    }
    let units = request.body().content_length() / WRITE_TIMEOUT_BYTES;
    WRITE_TIMEOUT * units.max(1) as u32
}

fn is_transient(response: &Response) -> bool {
    let has_code = |codes: &[&str]| {
        let body = String::from_utf8_lossy(response.body());
        codes
            .iter()
            .any(|code| body.contains(&format!("<Code>{code}</Code>")))
    };
    match response.status() {
        // S3 reports a failed completion or deletion in the body, after it has sent the status. The contents of an
        // object never have this status, because they are read in ranges.
        StatusCode::OK => has_code(&["InternalError", "SlowDown", "ServiceUnavailable"]),
        StatusCode::BAD_REQUEST => has_code(&["RequestTimeout"]),
        StatusCode::CONFLICT => has_code(&["ConditionalRequestConflict", "OperationAborted"]),
        StatusCode::REQUEST_TIMEOUT | StatusCode::TOO_MANY_REQUESTS => true,
        StatusCode::NOT_IMPLEMENTED => false,
        status => status.is_server_error(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_responses_that_may_change_are_retried() {
        for (status, code, expected) in [
            (503, "SlowDown", true),
            (500, "", true),
            (429, "", true),
            (200, "InternalError", true),
            (400, "RequestTimeout", true),
            (409, "ConditionalRequestConflict", true),
            (200, "", false),
            (206, "InternalError", false),
            (400, "ExpiredToken", false),
            (403, "AccessDenied", false),
            (409, "BlobAlreadyExists", false),
            (412, "PreconditionFailed", false),
            (501, "NotImplemented", false),
        ] {
            let body = format!("<Error><Code>{code}</Code></Error>").into_bytes();
            let response = http::Response::builder().status(status).body(body).unwrap();
            assert_eq!(is_transient(&response), expected, "{status} {code}");
        }
    }
}
