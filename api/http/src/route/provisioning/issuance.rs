//! `/admin/certificates/{name}/issuance`: the CAs with which the hub signs device certificates.

use actix_web::http::StatusCode;
use roost_admin::issuance::{Issuance, IssuanceChange};
use serde_json::{Map, Value};

use super::{precondition, service};
use crate::audit::Record;
use crate::call::Call;
#[cfg(test)]
use crate::dto::RawBody;
use crate::error::ApiError;
use crate::respond::{self, HandlerResult};
use crate::{json, offload};

/// The fields that only a response has. A request may repeat them, so that a CA can be read, edited and written.
const READ_ONLY_FIELDS: [&str; 7] = [
    "name", "state", "csr", "chain", "expiry", "etag", "warnings",
];

/// Lists the issuing CAs, including pending ones. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/admin/issuances",
    operation_id = "listIssuances",
    responses((status = 200, body = Vec<Issuance>))))]
pub(crate) async fn list(call: Call) -> HandlerResult {
    respond::document(&service(&call).issuances()?)
}

/// Reads an issuing CA, without its key. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/admin/certificates/{name}/issuance",
    operation_id = "getIssuance",
    responses((status = 200, body = Issuance, headers(("ETag" = String))), (status = 404))))]
pub(crate) async fn get(call: Call) -> HandlerResult {
    let issuance = service(&call).issuance(call.params.get("name"))?;
    respond::tagged(StatusCode::OK, &issuance.etag, &issuance)
}

/// Creates an issuing CA, or changes one and keeps its key. Roost extension.
#[cfg_attr(test, utoipa::path(put, path = "/admin/certificates/{name}/issuance",
    operation_id = "putIssuance",
    params(("If-Match" = Option<String>, Header, description = "`*` or an ETag")),
    request_body = IssuanceChange,
    responses((status = 200, body = Issuance, headers(("ETag" = String))),
        (status = 409), (status = 412), (status = 503))))]
pub(crate) async fn put(mut call: Call) -> HandlerResult {
    let change = call.json_as(parse_change).await?;
    let service = service(&call);
    let write = service.put_issuance(call.params.get("name"), &change, precondition(&call));
    audit_and_respond(&call, &Box::pin(write).await?)
}

/// Installs the certificate that an external CA has signed, followed by its issuers. Roost extension.
#[cfg_attr(test, utoipa::path(put, path = "/admin/certificates/{name}/issuance/chain",
    operation_id = "activateIssuance",
    params(("If-Match" = Option<String>, Header, description = "`*` or an ETag")),
    request_body(content((RawBody = "application/x-pem-file"))),
    responses((status = 200, body = Issuance, headers(("ETag" = String))),
        (status = 404), (status = 409), (status = 412), (status = 413), (status = 503))))]
pub(crate) async fn activate(mut call: Call) -> HandlerResult {
    let chain = call.body().await?;
    let (service, precondition) = (service(&call), precondition(&call));
    let name = call.params.get("name").to_owned();
    let issuance = offload::always_async(Box::pin(async move {
        let write = service.activate_issuance(&name, &chain, precondition);
        write.await.map_err(ApiError::from)
    }))
    .await?;
    audit_and_respond(&call, &issuance)
}

fn parse_change(mut fields: Map<String, Value>) -> Result<IssuanceChange, ApiError> {
    fields.retain(|name, _| !READ_ONLY_FIELDS.contains(&name.as_str()));
    json::read("the body", &Value::Object(fields).to_string())
}

fn audit_and_respond(call: &Call, issuance: &Issuance) -> HandlerResult {
    let details = format!(
        "lifetime={}; external={}; renews={}; expiry={}",
        issuance.lifetime,
        issuance.external,
        issuance.renews.join(","),
        issuance.expiry.as_deref().unwrap_or_default()
    );
    Record::set_details(&call.request, &details);
    respond::tagged(StatusCode::OK, &issuance.etag, issuance)
}
