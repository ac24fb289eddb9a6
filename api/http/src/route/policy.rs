//! `/admin/policies`: shared access policies.

use actix_web::http::StatusCode;
use roost_actors::client::HubError;
use roost_actors::node::random;
use roost_admin::{PolicyDocument, PolicyRequest};
use roost_model::customer::Customers;
use roost_model::document::LimitedPolicy;
use roost_model::{Action, KeySlot, Precondition};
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
    let (whole, limited) = (
        call.hub().policies(),
        call.hub().documents::<LimitedPolicy>()?,
    );
    let all = whole
        .iter()
        .map(PolicyDocument::from)
        .chain(limited.iter().map(|(_, it, _)| it.into()));
    respond::document(&Vec::from_iter(all.map(PolicyDocument::without_keys)))
}

/// Reads a shared access policy with its keys. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/admin/policies/{name}", operation_id = "getPolicy",
    responses((status = 200, body = PolicyDocument, headers(("ETag" = String))), (status = 404))))]
pub(crate) async fn get(call: Call) -> HandlerResult {
    policy_response(&call, StatusCode::OK, existing(&call)?)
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
    let mut request: PolicyRequest = call.json().await?;
    let (hub, name) = (call.hub(), call.params.get("name"));
    let status = existing(&call).map_or(StatusCode::CREATED, |_| StatusCode::OK);
    let customers = request
        .customers
        .take()
        .map(Customers::new)
        .transpose()
        .map_err(ApiError::invalid)?;
    let draft = check_policy(request, name)?;
    let limit = customers
        .as_ref()
        .map(|it| format!("; customers={:?}", it.names()));
    Record::set_details(
        &call.request,
        &(audit_details(&draft) + &limit.unwrap_or_default()),
    );
    if customers.is_none() && hub.limited_policy(name).is_none() {
        return policy_response(
            &call,
            status,
            (&hub.put_policy(draft, precondition).await?).into(),
        );
    }
    let policy = hub
        .put_limited_policy(draft, customers, precondition)
        .await?;
    let (_, warnings) = hub.count_customer_devices(&policy.customers).await;
    policy_response(
        &call,
        status,
        PolicyDocument {
            warnings,
            ..(&policy).into()
        },
    )
}

/// Deletes a shared access policy; the last one with all permissions cannot be deleted. Roost extension.
#[cfg_attr(test, utoipa::path(delete, path = "/admin/policies/{name}", operation_id = "deletePolicy",
    params(("If-Match" = Option<String>, Header, description = "`*` or an ETag")),
    responses((status = 204), (status = 404), (status = 412), (status = 503))))]
pub(crate) async fn delete(call: Call) -> HandlerResult {
    let precondition = if_match(call.headers()).unwrap_or(Precondition::None);
    let policy = existing(&call)?;
    if policy.customers.is_empty() {
        call.hub()
            .delete_policy(&policy.key_name, precondition)
            .await?;
    } else {
        call.hub()
            .change_limited_policy(&policy.key_name, precondition, |_| None)
            .await?;
    }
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
    let (hub, name) = (call.hub(), &policy.key_name);
    if policy.customers.is_empty() {
        let policy = hub.regenerate_policy_key(name, slot, precondition).await?;
        return policy_response(&call, StatusCode::OK, (&policy).into());
    }
    let key = random::symmetric_key().map_err(HubError::from)?;
    let replace = |mut policy: LimitedPolicy| {
        *policy.signer.key_mut(slot) = key.clone();
        Some(policy)
    };
    hub.change_limited_policy(name, precondition, replace)
        .await?;
    policy_response(&call, StatusCode::OK, existing(&call)?)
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

fn existing(call: &Call) -> Result<PolicyDocument, ApiError> {
    let name = call.params.get("name");
    let limited = || Some(PolicyDocument::from(&call.hub().limited_policy(name)?));
    let found = call
        .hub()
        .policy(name)
        .map(|it| (&it).into())
        .or_else(limited);
    found.ok_or_else(|| {
        let text = format!("there is no shared access policy named {name:.64}");
        ApiError::new(Code::NOT_FOUND, text)
    })
}

fn policy_response(call: &Call, status: StatusCode, mut document: PolicyDocument) -> HandlerResult {
    if !call.allows(Action::ReadKeys) {
        document = document.without_keys();
    }
    respond::tagged(status, &document.etag, &document)
}
