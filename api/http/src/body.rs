//! Reads request bodies within their limits.

use std::time::Duration;

use actix_web::http::header;
use actix_web::web::{self, Bytes};
use actix_web::{HttpMessage, HttpRequest};
use roost_model::ErrorCode;

use crate::error::ApiError;

/// The limits on one request's body.
#[derive(Debug, Clone, Copy)]
pub(crate) struct BodyLimits {
    /// The maximum size in bytes.
    pub(crate) size: usize,
    /// The time allowed between the request head and the end of the body.
    pub(crate) time: Duration,
}

/// Reads the whole body.
///
/// Errors: MessageTooLarge (before reading when the length is declared), RequestTimedOut,
/// unsupported media type for a compressed body.
pub(crate) async fn read(
    request: &HttpRequest,
    payload: web::Payload,
    limits: BodyLimits,
) -> Result<Bytes, ApiError> {
    refuse_compressed(request)?;
    let too_large = || {
        let text = format!("the body is larger than {} bytes", limits.size);
        ApiError::new(ErrorCode::MessageTooLarge, text)
    };
    if declared_length(request).is_some_and(|length| length > limits.size) {
        return Err(too_large());
    }
    match tokio::time::timeout(limits.time, payload.to_bytes_limited(limits.size)).await {
        Ok(Ok(Ok(body))) => Ok(body),
        Ok(Ok(Err(error))) => Err(ApiError::invalid("the body ended early").because(error)),
        Ok(Err(_)) => Err(too_large()),
        Err(_) => Err(ApiError::new(
            ErrorCode::RequestTimedOut,
            "timed out reading the request body",
        )),
    }
}

/// Reads a JSON body. A request without `Content-Type` is assumed to be JSON.
///
/// Errors: those of [`read`], unsupported media type if the body is not declared as JSON, and ArgumentNull if it is
/// empty.
pub(crate) async fn read_json(
    request: &HttpRequest,
    payload: web::Payload,
    limits: BodyLimits,
) -> Result<Bytes, ApiError> {
    let content_type = request.content_type().to_ascii_lowercase();
    let is_json = matches!(content_type.as_str(), "" | "application/json" | "text/json")
        || content_type.ends_with("+json");
    if !is_json {
        return Err(unsupported(format!(
            "the body must be application/json, not {content_type}"
        )));
    }
    refuse_empty(read(request, payload, limits).await?)
}

/// Errors: ArgumentNull if the body is empty.
pub(crate) fn refuse_empty(body: Bytes) -> Result<Bytes, ApiError> {
    if body.is_empty() {
        return Err(ApiError::missing("the request needs a body"));
    }
    Ok(body)
}

/// The values of `Content-Encoding` for compressed bodies (RFC 9110, 8.4.1, and the registry that it names).
const COMPRESSED: [&str; 8] = [
    "gzip",
    "x-gzip",
    "deflate",
    "compress",
    "x-compress",
    "br",
    "zstd",
    "dcb",
];

/// Rejects a compressed body with 415. Other values pass, because some clients send a charset such as `utf-8`.
pub(crate) fn refuse_compressed(request: &HttpRequest) -> Result<(), ApiError> {
    let Some(encoding) = request.headers().get(header::CONTENT_ENCODING) else {
        return Ok(());
    };
    let encoding = String::from_utf8_lossy(encoding.as_bytes()).to_ascii_lowercase();
    let mut codings = encoding.split(',').map(str::trim);
    match codings.find(|coding| COMPRESSED.contains(coding)) {
        Some(coding) => Err(unsupported(format!(
            "a body with Content-Encoding {coding} is not supported: send it uncompressed"
        ))),
        None => Ok(()),
    }
}

fn declared_length(request: &HttpRequest) -> Option<usize> {
    request
        .headers()
        .get(header::CONTENT_LENGTH)?
        .to_str()
        .ok()?
        .parse()
        .ok()
}

fn unsupported(text: String) -> ApiError {
    ApiError::new(ErrorCode::GenericUnsupportedMediaType, text)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use actix_web::test::TestRequest;
    use actix_web::web::{self, Bytes};
    use actix_web::{FromRequest, HttpRequest, dev};

    use super::{BodyLimits, read, read_json};

    const LIMITS: BodyLimits = BodyLimits {
        size: 16,
        time: Duration::from_secs(60),
    };

    async fn parts(request: TestRequest) -> (HttpRequest, web::Payload) {
        let (request, mut payload) = request.to_http_parts();
        let payload = web::Payload::from_request(&request, &mut payload)
            .await
            .unwrap();
        (request, payload)
    }

    async fn json_code(request: TestRequest) -> u32 {
        let (request, payload) = parts(request).await;
        let refused = read_json(&request, payload, LIMITS).await.unwrap_err();
        refused.code().number
    }

    #[actix_web::test]
    async fn a_body_up_to_the_limit_is_read() {
        let (request, payload) = parts(TestRequest::put().set_payload("0123456789abcdef")).await;
        assert_eq!(
            read(&request, payload, LIMITS).await.unwrap(),
            "0123456789abcdef"
        );
    }

    #[actix_web::test]
    async fn a_longer_body_is_413_declared_or_not() {
        let declared = TestRequest::put().insert_header(("content-length", "17"));
        let chunked = TestRequest::put().set_payload("0123456789abcdefg");
        for request in [declared, chunked] {
            let (request, payload) = parts(request).await;
            let error = read(&request, payload, LIMITS).await.unwrap_err();
            assert_eq!(error.code().number, 413_001);
        }
    }

    #[actix_web::test]
    async fn a_stalled_body_times_out() {
        let request = TestRequest::put().to_http_request();
        let never = futures::stream::pending::<Result<Bytes, actix_web::error::PayloadError>>();
        let mut payload: dev::Payload = dev::Payload::Stream {
            payload: Box::pin(never),
        };
        let payload = web::Payload::from_request(&request, &mut payload)
            .await
            .unwrap();
        let limits = BodyLimits {
            size: 16,
            time: Duration::from_millis(1),
        };
        let error = read(&request, payload, limits).await.unwrap_err();
        assert_eq!(error.code().number, 400_024);
    }

    #[actix_web::test]
    async fn wrong_content_type_compression_and_empty_body_are_rejected() {
        let put = TestRequest::put;
        let form = put().insert_header(("content-type", "application/x-www-form-urlencoded"));
        assert_eq!(json_code(form.set_payload("{}")).await, 415_000);
        let gzip = put().insert_header(("content-encoding", "gzip"));
        assert_eq!(json_code(gzip.set_payload("{}")).await, 415_000);
        assert_eq!(json_code(put()).await, 400_005);
    }

    #[actix_web::test]
    async fn json_needs_no_content_type_and_may_name_its_charset() {
        let charset = ("content-type", "application/json; charset=utf-8");
        for request in [
            TestRequest::put(),
            TestRequest::put().insert_header(charset),
        ] {
            let (request, payload) = parts(request.set_payload(r#"{"a":1}"#)).await;
            let body = read_json(&request, payload, LIMITS).await.unwrap();
            assert_eq!(body, r#"{"a":1}"#);
        }
    }
}
