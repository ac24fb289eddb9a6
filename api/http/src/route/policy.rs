//! `/admin/policies`: shared access policies.

use actix_web::http::StatusCode;
use roost_admin::{PolicyDocument, PolicyRequest};
use roost_model::{Action, KeySlot, Precondition, SharedAccessPolicy};
use roost_service::PolicyDraft;
use roost_service::prelude::*;

use crate::audit::Record;
use crate::call::Call;
use crate::dto::check_policy;
use crate::error::{ApiError, Code};
use crate::headers::if_match;
use crate::respond::{self, HandlerResult};

/// Lists the shared access policies, without their keys. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/admin/policies", operation_id = "listPolicies",
    responses((status = 200, body = Vec<PolicyDocument>))))]
pub(crate) async fn list(call: Call) -> HandlerResult {
    let policies = call.hub().policies();
    let documents: Vec<_> = policies.iter().map(PolicyDocument::without_keys).collect();
    respond::document(&documents)
}

/// Reads a shared access policy with its keys. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/admin/policies/{name}", operation_id = "getPolicy",
    responses((status = 200, body = PolicyDocument, headers(("ETag" = String))), (status = 404))))]
pub(crate) async fn get(call: Call) -> HandlerResult {
    policy_response(&call, StatusCode::OK, &existing(&call)?)
}

/// Creates or changes a shared access policy. Omitted keys are kept or generated. Before the response, every node has
/// applied the change and closed the sessions that it revokes. Roost extension.
#[cfg_attr(test, utoipa::path(put, path = "/admin/policies/{name}", operation_id = "putPolicy",
    params(
        ("name" = String, Path, description = "1 to 64 letters, digits, `-`, `.` or `_`"),
        ("If-Match" = Option<String>, Header, description = "`*`: change any version. An ETag: change that version")),
    request_body = PolicyRequest,
    responses(
        (status = 200, description = "Changed", body = PolicyDocument, headers(("ETag" = String))),
        (status = 201, description = "Created", body = PolicyDocument, headers(("ETag" = String))),
        (status = 400,
            description = "An invalid policy, too many policies, or no policy could change policies any more"),
        (status = 412), (status = 503))))]
pub(crate) async fn put(mut call: Call) -> HandlerResult {
    let precondition = if_match(call.headers()).unwrap_or(Precondition::None);
    let request: PolicyRequest = call.json().await?;
    let name = call.params.get("name");
    let status = match call.hub().policy(name) {
        Some(_) => StatusCode::OK,
        None => StatusCode::CREATED,
    };
    let draft = check_policy(request, name)?;
    Record::set_details(&call.request, &audit_details(&draft));
    let policy = call.hub().put_policy(draft, precondition).await?;
    policy_response(&call, status, &policy)
}

/// Deletes a shared access policy; the last one with all permissions cannot be deleted. Roost extension.
#[cfg_attr(test, utoipa::path(delete, path = "/admin/policies/{name}", operation_id = "deletePolicy",
    params(("If-Match" = Option<String>, Header, description = "`*` or an ETag")),
    responses((status = 204), (status = 404), (status = 412), (status = 503))))]
pub(crate) async fn delete(call: Call) -> HandlerResult {
    let precondition = if_match(call.headers()).unwrap_or(Precondition::None);
    let policy = existing(&call)?;
    call.hub().delete_policy(&policy.name, precondition).await?;
    respond::no_content()
}

/// Regenerates one key of a shared access policy. Device sessions that were opened with the old key are closed before
/// the response. Roost extension.
#[cfg_attr(test, utoipa::path(post, path = "/admin/policies/{name}/keys/{key}/regenerate",
    operation_id = "regeneratePolicyKey",
    params(
        ("key" = String, Path, description = "`primary` or `secondary`"),
        ("If-Match" = Option<String>, Header, description = "`*` or an ETag")),
    responses(
        (status = 200, body = PolicyDocument, headers(("ETag" = String))),
        (status = 404), (status = 412), (status = 503))))]
pub(crate) async fn regenerate(call: Call) -> HandlerResult {
    let precondition = if_match(call.headers()).unwrap_or(Precondition::None);
    let slot = KeySlot::parse(call.params.get("key"))
        .ok_or_else(|| ApiError::invalid("the key to regenerate must be primary or secondary"))?;
    let policy = existing(&call)?;
    let hub = call.hub();
    let policy = hub
        .regenerate_policy_key(&policy.name, slot, precondition)
        .await?;
    policy_response(&call, StatusCode::OK, &policy)
}

/// Returns the audit details: the policy's permissions, and which keys the caller supplied.
fn audit_details(draft: &PolicyDraft) -> String {
    let keys = match (&draft.primary, &draft.secondary) {
        (None, None) => "",
        (Some(_), None) => "; primary key given",
        (None, Some(_)) => "; secondary key given",
        (Some(_), Some(_)) => "; both keys given",
    };
    let roles = draft.permissions.roles();
    if roles.is_empty() {
        return format!("rights={}{keys}", draft.permissions);
    }
    format!("rights={}; roles={roles}{keys}", draft.permissions)
}

fn existing(call: &Call) -> Result<SharedAccessPolicy, ApiError> {
    let name = call.params.get("name");
    call.hub().policy(name).ok_or_else(|| {
        let text = format!("there is no shared access policy named {name:.64}");
        ApiError::new(Code::NOT_FOUND, text)
    })
}

fn policy_response(call: &Call, status: StatusCode, policy: &SharedAccessPolicy) -> HandlerResult {
    let document = if call.allows(Action::ReadKeys) {
        PolicyDocument::with_keys(policy)
    } else {
        PolicyDocument::without_keys(policy)
    };
    respond::tagged(status, &document.etag, &document)
}
