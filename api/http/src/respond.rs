//! Builds the responses of handlers.

mod array;
mod permit;

use actix_web::HttpResponse;
use actix_web::ResponseError as _;
use actix_web::http::ConnectionType;
use actix_web::http::StatusCode;
use actix_web::http::header;
use roost_model::ErrorCode;
use serde::Serialize;

pub(crate) use self::array::array;
pub(crate) use self::permit::with_permit;
use crate::error::{ApiError, ERROR_CODE_HEADER, JSON, REQUEST_ID_HEADER};
use crate::observe::ExpectedErrorStatus;
use crate::offload;

/// The result of a handler.
pub(crate) type HandlerResult = Result<HttpResponse, ApiError>;

/// Responds 200 with a document.
pub(crate) fn document(document: &impl Serialize) -> HandlerResult {
    with_status(StatusCode::OK, document)
}

/// Responds 200 with the document that `make` builds. If `bytes`, its estimated size, is large, uses a blocking thread.
pub(crate) async fn large_document<T: Serialize>(
    bytes: usize,
    make: impl FnOnce() -> Result<T, ApiError> + Send + 'static,
) -> HandlerResult {
    let text = move || serde_json::to_vec(&make()?).map_err(ApiError::internal);
    Ok(json(offload::run(bytes, text).await?))
}

/// Responds 200 with JSON that is already serialized.
pub(crate) fn json(body: Vec<u8>) -> HttpResponse {
    HttpResponse::Ok()
        .insert_header((header::CONTENT_TYPE, JSON))
        .body(body)
}

/// Responds with a document and a quoted `ETag` header.
pub(crate) fn tagged(status: StatusCode, etag: &str, document: &impl Serialize) -> HandlerResult {
    with_etag(with_status(status, document)?, etag)
}

/// Adds a quoted `ETag` header.
pub(crate) fn with_etag(mut response: HttpResponse, etag: &str) -> HandlerResult {
    let value =
        header::HeaderValue::from_str(&format!("\"{etag}\"")).map_err(ApiError::internal)?;
    response.headers_mut().insert(header::ETAG, value);
    Ok(response)
}

pub(crate) fn with_status(status: StatusCode, document: &impl Serialize) -> HandlerResult {
    let body = serde_json::to_vec(document).map_err(ApiError::internal)?;
    Ok(HttpResponse::build(status)
        .insert_header((header::CONTENT_TYPE, JSON))
        .body(body))
}

/// Builds an error response with a custom body.
pub(crate) fn refusal(
    status: StatusCode,
    error: &ApiError,
    document: &impl Serialize,
) -> HandlerResult {
    let mut response = with_status(status, document)?;
    let headers = response.headers_mut();
    let name = header::HeaderValue::from_static(error.code().name);
    headers.insert(ERROR_CODE_HEADER, name);
    let id = header::HeaderValue::from_str(&error.tracking().id()).map_err(ApiError::internal)?;
    headers.insert(REQUEST_ID_HEADER, id);
    response.extensions_mut().insert(ExpectedErrorStatus);
    Ok(response)
}

/// Responds 304: the client already has this version.
pub(crate) fn not_modified(etag: &str) -> HandlerResult {
    let tag = (header::ETAG, format!("\"{etag}\""));
    Ok(HttpResponse::NotModified().insert_header(tag).finish())
}

/// Responds 204.
pub(crate) fn no_content() -> HandlerResult {
    Ok(HttpResponse::NoContent().finish())
}

/// Responds 503 to a device when the node has no file descriptors left. Closes the connection. These refusals are
/// counted instead of being logged individually.
pub(crate) fn node_is_full() -> HandlerResult {
    let text =
        "this node has reached its limit of open files: try again later, or use another node";
    let mut response = ApiError::new(ErrorCode::ServiceUnavailable, text).error_response();
    response
        .head_mut()
        .set_connection_type(ConnectionType::Close);
    response.extensions_mut().insert(ExpectedErrorStatus);
    Ok(response)
}
