//! `/admin/certificates`: the certificate authorities of devices.

use actix_web::http::StatusCode;
use actix_web::web::Bytes;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use roost_actors::client::HubClient;
use roost_admin::{CertificateAuthority as AuthorityDocument, RevocationList};
use roost_model::{CertificateAuthority, Precondition};
use roost_service::prelude::*;

use crate::audit::Record;
use crate::call::Call;
#[cfg(test)]
use crate::dto::RawBody;
use crate::error::ApiError;
use crate::headers::if_match;
use crate::respond::HandlerResult;
use crate::{offload, respond};

/// Lists the certificate authorities of devices. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/admin/certificates", operation_id = "listCertificates",
    responses((status = 200, body = Vec<AuthorityDocument>))))]
pub(crate) async fn list(call: Call) -> HandlerResult {
    let authorities = call.hub().authorities();
    let documents: Vec<_> = authorities.iter().map(to_document).collect();
    respond::document(&documents)
}

/// Reads a certificate authority. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/admin/certificates/{name}", operation_id = "getCertificate",
    responses((status = 200, body = AuthorityDocument, headers(("ETag" = String))), (status = 404))))]
pub(crate) async fn get(call: Call) -> HandlerResult {
    authority_response(&call.hub().authority(call.params.get("name"))?)
}

/// Registers a CA or replaces its certificate. It is not trusted until possession of its key is proven.
/// Roost extension.
///
/// The body may also be the JSON document of a response, in which only `certificate` is writable.
#[cfg_attr(test, utoipa::path(put, path = "/admin/certificates/{name}", operation_id = "putCertificate",
    params(
        ("name" = String, Path, description = "1 to 64 letters, digits, `-`, `.` or `_`"),
        ("If-Match" = Option<String>, Header, description = "`*` or an ETag")),
    request_body(content((RawBody = "application/x-pem-file"), (RawBody = "application/pkix-cert"))),
    responses(
        (status = 200, body = AuthorityDocument, headers(("ETag" = String))),
        (status = 400, description = "Not a CA certificate, expired, or more CAs than the limit allows"),
        (status = 412), (status = 413), (status = 503))))]
pub(crate) async fn put(call: Call) -> HandlerResult {
    change(call, put_certificate).await
}

async fn put_certificate(
    hub: HubClient,
    name: String,
    mut file: Bytes,
    precondition: Precondition,
) -> Result<CertificateAuthority, ApiError> {
    let document = serde_json::from_slice::<AuthorityDocument>(&file).ok();
    if let Some(document) = document {
        let is_verified = hub.authority(&name).is_ok_and(|stored| stored.verified);
        if document.is_verified != is_verified {
            return Err(ApiError::invalid(format!(
                "isVerified must be {is_verified}: only verification-code and verify change it"
            )));
        }
        file = Bytes::from(document.certificate);
    }
    Ok(hub.put_authority(&name, &file, precondition).await?)
}

/// Deletes a certificate authority; connections of its devices end. Roost extension.
#[cfg_attr(test, utoipa::path(delete, path = "/admin/certificates/{name}", operation_id = "deleteCertificate",
    params(("If-Match" = Option<String>, Header, description = "`*` or an ETag")),
    responses((status = 204), (status = 404), (status = 412), (status = 503))))]
pub(crate) async fn delete(call: Call) -> HandlerResult {
    let precondition = if_match(call.headers()).unwrap_or(Precondition::None);
    let name = call.params.get("name");
    call.hub().delete_authority(name, precondition).await?;
    respond::no_content()
}

/// Generates a new verification code for a proof of possession. A verified CA becomes unverified. Roost extension.
#[cfg_attr(test, utoipa::path(post, path = "/admin/certificates/{name}/verification-code",
    operation_id = "generateVerificationCode",
    params(("If-Match" = Option<String>, Header, description = "`*` or an ETag")),
    responses(
        (status = 200, body = AuthorityDocument, headers(("ETag" = String))),
        (status = 404), (status = 412), (status = 503))))]
pub(crate) async fn new_code(call: Call) -> HandlerResult {
    let precondition = if_match(call.headers()).unwrap_or(Precondition::None);
    let name = call.params.get("name");
    authority_response(&call.hub().ask_for_proof(name, precondition).await?)
}

/// Proves possession with a certificate that the CA has signed and whose common name is the verification code.
/// Roost extension.
#[cfg_attr(test, utoipa::path(post, path = "/admin/certificates/{name}/verify", operation_id = "verifyCertificate",
    params(("If-Match" = Option<String>, Header, description = "`*` or an ETag")),
    request_body(content((RawBody = "application/x-pem-file"), (RawBody = "application/pkix-cert"))),
    responses(
        (status = 200, body = AuthorityDocument, headers(("ETag" = String))),
        (status = 400, description = "The proof is invalid"),
        (status = 404), (status = 412), (status = 413), (status = 503))))]
pub(crate) async fn verify(call: Call) -> HandlerResult {
    change(call, |hub, name, file, precondition| async move {
        Ok(hub.verify_authority(&name, &file, precondition).await?)
    })
    .await
}

/// Installs a CA's revocation list, and disconnects the revoked devices. Roost extension.
#[cfg_attr(test, utoipa::path(put, path = "/admin/certificates/{name}/crl", operation_id = "putRevocationList",
    params(("If-Match" = Option<String>, Header, description = "`*` or an ETag")),
    request_body(content((RawBody = "application/x-pem-file"), (RawBody = "application/pkix-crl"))),
    responses(
        (status = 200, body = AuthorityDocument, headers(("ETag" = String))),
        (status = 400, description = "Not issued by this CA, out of date, or older than the one in force"),
        (status = 404), (status = 412), (status = 413), (status = 503))))]
pub(crate) async fn put_crl(call: Call) -> HandlerResult {
    change(call, |hub, name, file, precondition| async move {
        Ok(hub.put_revocation_list(&name, &file, precondition).await?)
    })
    .await
}

/// Updates a CA with the file in the body. The work is offloaded, as a certificate or revocation list may be a megabyte
/// long.
async fn change<F>(
    mut call: Call,
    change: impl FnOnce(HubClient, String, Bytes, Precondition) -> F,
) -> HandlerResult
where
    F: Future<Output = Result<CertificateAuthority, ApiError>> + Send + 'static,
{
    let precondition = if_match(call.headers()).unwrap_or(Precondition::None);
    let file = call.body().await?;
    let size = file.len();
    let name = call.params.get("name").to_owned();
    let changed = change(call.hub().clone(), name, file, precondition);
    let authority = offload::run_async(size, changed).await?;
    Record::set_details(&call.request, &audit_details(&authority));
    authority_response(&authority)
}

fn audit_details(authority: &CertificateAuthority) -> String {
    let revoked = authority.revoked.as_ref().map_or(0, |list| list.len());
    let serial = &authority.facts.serial;
    let subject = &authority.facts.subject;
    format!("revoked={revoked}; serial={serial}; subject={subject}")
}

fn authority_response(authority: &CertificateAuthority) -> HandlerResult {
    let document = to_document(authority);
    respond::tagged(StatusCode::OK, &document.etag, &document)
}

fn to_document(authority: &CertificateAuthority) -> AuthorityDocument {
    let facts = &authority.facts;
    let revoked = authority.revoked.as_ref();
    AuthorityDocument {
        name: authority.name.clone(),
        is_verified: authority.verified,
        verification_code: authority.verification_code.clone(),
        subject: facts.subject.clone(),
        issuer: facts.issuer.clone(),
        serial_number: facts.serial.clone(),
        not_before: facts.not_before.to_iso(),
        expiry: facts.not_after.to_iso(),
        certificate: STANDARD.encode(&authority.certificate),
        revocation_list: revoked.map(|list| RevocationList {
            entries: list.len(),
            this_update: list.this_update.to_iso(),
            next_update: list.next_update.map(|at| at.to_iso()),
        }),
        created: authority.created_at.to_iso(),
        updated: authority.updated_at.to_iso(),
        etag: authority.etag.to_string(),
    }
}
