//! `/{scope}/registrations/{id}`: a device registers, and polls for the result.

use actix_web::HttpResponse;
use actix_web::http::StatusCode;
use actix_web::http::header::{CONTENT_LENGTH, HeaderValue, RETRY_AFTER, USER_AGENT};
use actix_web::web::Bytes;
#[cfg(test)]
use roost_admin::provisioning::{RegistrationOperation, RegistrationRequest, RegistrationState};
use roost_edge::Credential;
use roost_provisioning::{Applicant, DeviceAddress, RETRY_AFTER_SECONDS, Reply};

use crate::call::Call;
use crate::certificate;
use crate::error::ApiError;
use crate::respond::{self, HandlerResult};

/// A body up to this size is read before the credential is checked, which avoids checking the credential twice.
const SHORT_BODY_BYTES: usize = 4096;

/// Registers a device with the key or certificate of its enrollment.
#[cfg_attr(test, utoipa::path(put, path = "/{scope}/registrations/{id}/register", operation_id = "registerDevice",
    request_body = RegistrationRequest,
    responses(
        (status = 202, body = RegistrationOperation, headers(("Retry-After" = u32))),
        (status = 429), (status = 503))))]
pub(crate) async fn put(mut call: Call) -> HandlerResult {
    let applicant = applicant(&mut call)?;
    let body = read_body(&mut call, &applicant).await?;
    Ok(reply_response(&applicant.register(&body).await?))
}

async fn read_body(call: &mut Call, applicant: &Applicant) -> Result<Bytes, ApiError> {
    let length = call
        .headers()
        .get(CONTENT_LENGTH)
        .and_then(|value| value.to_str().ok()?.parse::<usize>().ok());
    if length.is_none_or(|length| length > SHORT_BODY_BYTES) {
        // Authenticate before the body is read, so that unauthenticated clients cannot fill the node's memory.
        applicant.authenticate().await?;
    }
    call.body().await
}

/// Polls a registration.
#[cfg_attr(test, utoipa::path(get, path = "/{scope}/registrations/{id}/operations/{operation}",
    operation_id = "pollRegistration",
    responses(
        (status = 200, body = RegistrationOperation),
        (status = 202, body = RegistrationOperation, headers(("Retry-After" = u32))),
        (status = 404), (status = 503))))]
pub(crate) async fn poll(mut call: Call) -> HandlerResult {
    let reply = applicant(&mut call)?
        .poll(call.params.get("operation"))
        .await?;
    // Node's SDK sends a body, and an unread one would end the connection.
    call.body().await?;
    Ok(reply_response(&reply))
}

/// Reads a device's last registration.
#[cfg_attr(test, utoipa::path(post, path = "/{scope}/registrations/{id}", operation_id = "getOwnRegistration",
    responses((status = 200, body = RegistrationState), (status = 404), (status = 503))))]
pub(crate) async fn last_state(mut call: Call) -> HandlerResult {
    let applicant = applicant(&mut call)?;
    let body = read_body(&mut call, &applicant).await?;
    respond::document(&applicant.look_up(&body).await?)
}

fn applicant(call: &mut Call) -> Result<Applicant, ApiError> {
    let address = DeviceAddress {
        scope: call.params.get("scope"),
        registration_id: call.params.get("id"),
    };
    // An unusable certificate is treated as no credential.
    let credential = certificate::credential(&call.request).unwrap_or(Credential::None);
    let applicant = Applicant::new(call.edge(), address, credential)?;
    let agent = call.headers().get(USER_AGENT);
    applicant.set_agent(
        agent
            .and_then(|agent| agent.to_str().ok())
            .unwrap_or_default(),
    );
    call.set_edge(applicant.edge().clone());
    Ok(applicant)
}

fn reply_response(reply: &Reply) -> HttpResponse {
    let mut response = respond::json(reply.body().into_bytes());
    if reply.status() == StatusCode::OK {
        return response;
    }
    *response.status_mut() = StatusCode::ACCEPTED;
    response
        .headers_mut()
        .insert(RETRY_AFTER, HeaderValue::from(RETRY_AFTER_SECONDS));
    response
}
