//! `/enrollmentGroups`: the devices that may register with a derived key, or with a certificate that chains to the
//! group's CA.

#[cfg(test)]
use roost_admin::provisioning::{
    Attestation, BulkEnrollmentOperation, BulkEnrollmentResult, Enrollment, EnrollmentQuery,
};
use roost_provisioning::EnrollmentKind;

use super::enrollment::{serve_bulk, serve_put, serve_query, tagged};
use super::{precondition, service};
use crate::call::Call;
#[cfg(test)]
use crate::dto::ErrorBody;
use crate::respond::{self, HandlerResult};

/// Lists enrollment groups.
#[cfg_attr(test, utoipa::path(post, path = "/enrollmentGroups/query", tag = "registry", operation_id = "queryEnrollmentGroups",
    params(("x-ms-max-item-count" = Option<u32>, Header, minimum = 1, description = "100 by default, 1,000 at most"),
        ("x-ms-continuation" = Option<String>, Header, description = "From the previous response"),
        ("includeKeys" = Option<bool>, Query, description = "Roost extension: adds credentials; needs RegistryWrite")),
    request_body = EnrollmentQuery,
    responses(
        (status = 200, body = Vec<Enrollment>,
            headers(("x-ms-continuation" = String, description = "Present if there may be another page"))),
        (status = 400, body = ErrorBody), (status = 401, body = ErrorBody), (status = 503, body = ErrorBody))))]
pub(crate) async fn query(call: Call) -> HandlerResult {
    serve_query(call, EnrollmentKind::Group).await
}

/// Creates, updates or deletes up to 1,000 enrollment groups.
#[cfg_attr(test, utoipa::path(post, path = "/enrollmentGroups", tag = "registry", operation_id = "changeEnrollmentGroups",
    request_body = BulkEnrollmentOperation,
    responses(
        (status = 200, body = BulkEnrollmentResult), (status = 400, body = ErrorBody), (status = 401, body = ErrorBody),
        (status = 409, body = ErrorBody), (status = 503, body = ErrorBody))))]
pub(crate) async fn bulk(call: Call) -> HandlerResult {
    serve_bulk(call, EnrollmentKind::Group).await
}

/// Reads an enrollment group, without its keys.
#[cfg_attr(test, utoipa::path(get, path = "/enrollmentGroups/{id}", tag = "registry", operation_id = "getEnrollmentGroup",
    params(("id" = String, Path, description = "Group id, ignoring case")),
    responses(
        (status = 200, body = Enrollment, headers(("ETag" = String))), (status = 400, body = ErrorBody),
        (status = 401, body = ErrorBody), (status = 404, body = ErrorBody), (status = 503, body = ErrorBody))))]
pub(crate) async fn get(call: Call) -> HandlerResult {
    tagged(
        &service(&call)
            .enrollment_json(EnrollmentKind::Group, call.params.get("id"))
            .await?,
    )
}

/// Creates or replaces an enrollment group. An initial twin needs ServiceConnect too, and a webhook all permissions.
#[cfg_attr(test, utoipa::path(put, path = "/enrollmentGroups/{id}", tag = "registry", operation_id = "putEnrollmentGroup",
    params(("id" = String, Path, description = "Group id, ignoring case"), ("If-Match" = Option<String>, Header)),
    request_body = Enrollment,
    responses(
        (status = 200, body = Enrollment, headers(("ETag" = String))), (status = 400, body = ErrorBody),
        (status = 401, body = ErrorBody), (status = 409, body = ErrorBody), (status = 412, body = ErrorBody),
        (status = 503, body = ErrorBody))))]
pub(crate) async fn put(call: Call) -> HandlerResult {
    serve_put(call, EnrollmentKind::Group).await
}

/// Deletes an enrollment group. Identities and registrations are kept.
#[cfg_attr(test, utoipa::path(delete, path = "/enrollmentGroups/{id}", tag = "registry", operation_id = "deleteEnrollmentGroup",
    params(("id" = String, Path, description = "Group id, ignoring case"), ("If-Match" = Option<String>, Header)),
    responses(
        (status = 204), (status = 400, body = ErrorBody), (status = 401, body = ErrorBody),
        (status = 404, body = ErrorBody), (status = 412, body = ErrorBody), (status = 503, body = ErrorBody))))]
pub(crate) async fn delete(call: Call) -> HandlerResult {
    service(&call)
        .delete_enrollment(
            EnrollmentKind::Group,
            call.params.get("id"),
            precondition(&call),
        )
        .await?;
    respond::no_content()
}

/// Reads the keys or certificates of an enrollment group.
#[cfg_attr(test, utoipa::path(post, path = "/enrollmentGroups/{id}/attestationmechanism", tag = "registry",
    operation_id = "getEnrollmentGroupAttestation",
    params(("id" = String, Path, description = "Group id, ignoring case")),
    responses(
        (status = 200, body = Attestation), (status = 400, body = ErrorBody), (status = 401, body = ErrorBody),
        (status = 404, body = ErrorBody), (status = 503, body = ErrorBody))))]
pub(crate) async fn attestation(call: Call) -> HandlerResult {
    respond::document(
        &service(&call)
            .attestation_json(EnrollmentKind::Group, call.params.get("id"))
            .await?,
    )
}
