//! `/.well-known/est`: Enrollment over Secure Transport (RFC 7030).

use std::time::Duration;

use actix_web::http::StatusCode;
use actix_web::http::header::{AUTHORIZATION, CONTENT_TYPE, USER_AGENT};
use actix_web::{HttpMessage as _, HttpResponse};
use roost_edge::client_exceptions::http::needs_base64_lines;
use roost_model::ErrorCode;
use roost_model::issued::MAX_CSR_BYTES;
use roost_provisioning::IssueError;
use roost_provisioning::est::{self, EnrollRequest};

use crate::call::Call;
use crate::error::{ApiError, Code};
use crate::respond::{self, HandlerResult};
use crate::{certificate, headers};

/// The body is read before the client is authenticated, so its limit is low.
const MAX_BODY_BYTES: usize = 4 * MAX_CSR_BYTES;
/// The length of a line of base64, as in PEM.
const LINE_BYTES: usize = 64;

/// Reads the certificates of the issuing CAs. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/.well-known/est/cacerts",
    operation_id = "getEstCaCertificates",
    responses((status = 200, content((String = "application/pkcs7-mime"))), (status = 404), (status = 503))))]
pub(crate) async fn cacerts(call: Call) -> HandlerResult {
    let bundle = est::ca_certificates(call.edge(), ca_name(&call))?;
    Ok(certificates_response(&call, bundle))
}

/// Serves `cacerts` for one CA. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/.well-known/est/{ca}/cacerts",
    operation_id = "getEstCaCertificatesOfCa",
    extensions(("x-variant-of" = json!("getEstCaCertificates")))))]
pub(crate) async fn cacerts_of_ca(call: Call) -> HandlerResult {
    cacerts(call).await
}

/// Reports that a signing request needs no attributes. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/.well-known/est/csrattrs",
    operation_id = "getEstCsrAttributes",
    responses((status = 204), (status = 503))))]
pub(crate) async fn csrattrs(_call: Call) -> HandlerResult {
    respond::no_content()
}

/// Serves `csrattrs` for one CA. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/.well-known/est/{ca}/csrattrs",
    operation_id = "getEstCsrAttributesOfCa",
    extensions(("x-variant-of" = json!("getEstCsrAttributes")))))]
pub(crate) async fn csrattrs_of_ca(call: Call) -> HandlerResult {
    csrattrs(call).await
}

/// Registers a device and signs its request, or renews its certificate. Roost extension.
#[cfg_attr(test, utoipa::path(post, path = "/.well-known/est/simpleenroll",
    operation_id = "enrollWithEst",
    request_body(content((String = "application/pkcs10"))),
    responses((status = 200, content((String = "application/pkcs7-mime"))),
        (status = 403), (status = 413), (status = 415), (status = 429), (status = 503))))]
pub(crate) async fn simpleenroll(mut call: Call) -> HandlerResult {
    let body = call.body_up_to(MAX_BODY_BYTES).await?;
    let content_type = call.request.content_type().to_ascii_lowercase();
    if !matches!(content_type.as_str(), "" | "application/pkcs10") {
        let text = format!("the body must be application/pkcs10, not {content_type}");
        return Err(ApiError::new(ErrorCode::GenericUnsupportedMediaType, text));
    }
    let authorization = call
        .headers()
        .get(AUTHORIZATION)
        .filter(|value| !value.is_empty());
    let request = EnrollRequest {
        ca: ca_name(&call).map(str::to_owned),
        certificate: certificate::client_chain(&call.request).cloned(),
        authorization: authorization.map(|value| value.to_str().unwrap_or_default().to_owned()),
        body: body.to_vec(),
        peer: headers::peer(&call.request),
    };
    let bundle = est::enroll(call.edge(), request).await?;
    Ok(certificates_response(&call, bundle))
}

/// Serves `simpleenroll` for one CA. Roost extension.
#[cfg_attr(test, utoipa::path(post, path = "/.well-known/est/{ca}/simpleenroll",
    operation_id = "enrollWithEstOfCa",
    extensions(("x-variant-of" = json!("enrollWithEst")))))]
pub(crate) async fn simpleenroll_of_ca(call: Call) -> HandlerResult {
    simpleenroll(call).await
}

/// Does the same as `simpleenroll`. Roost extension.
#[cfg_attr(test, utoipa::path(post, path = "/.well-known/est/simplereenroll",
    operation_id = "reenrollWithEst",
    extensions(("x-variant-of" = json!("enrollWithEst")))))]
pub(crate) async fn simplereenroll(call: Call) -> HandlerResult {
    simpleenroll(call).await
}

/// Serves `simplereenroll` for one CA. Roost extension.
#[cfg_attr(test, utoipa::path(post, path = "/.well-known/est/{ca}/simplereenroll",
    operation_id = "reenrollWithEstOfCa",
    extensions(("x-variant-of" = json!("enrollWithEst")))))]
pub(crate) async fn simplereenroll_of_ca(call: Call) -> HandlerResult {
    simplereenroll(call).await
}

fn ca_name(call: &Call) -> Option<&str> {
    Some(call.params.get("ca")).filter(|name| !name.is_empty())
}

fn certificates_response(call: &Call, base64: String) -> HttpResponse {
    let mut body = base64.into_bytes();
    let agent = call.headers().get(USER_AGENT);
    if agent.is_some_and(|agent| agent.to_str().is_ok_and(needs_base64_lines)) {
        body = body
            .chunks(LINE_BYTES)
            .flat_map(|line| [line, b"\n"].concat())
            .collect();
    }
    HttpResponse::Ok()
        .insert_header((
            CONTENT_TYPE,
            "application/pkcs7-mime; smime-type=certs-only",
        ))
        .insert_header(("content-transfer-encoding", "base64"))
        .body(body)
}

impl From<IssueError> for ApiError {
    fn from(error: IssueError) -> Self {
        let status =
            StatusCode::from_u16(error.http_status()).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let text = if status.is_server_error() {
            super::SERVER_ERROR_TEXT.to_owned()
        } else {
            error.message()
        };
        ApiError::new(Code::from_status(status), text)
            .retry_after(Duration::from_secs(error.retry_after().unwrap_or(1)))
            .because(&error)
    }
}
