//! `/admin/blocked-users`: users who are refused regardless of grants.

use roost_admin::oidc::BlockedUser;
use roost_service::prelude::*;

use super::issuer::not_found;
use crate::audit::Record;
use crate::call::Call;
use crate::error::{ApiError, Code};
use crate::respond::{self, HandlerResult};

/// Lists the blocked users. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/admin/blocked-users", operation_id = "listBlockedUsers",
    responses((status = 200, body = Vec<BlockedUser>))))]
pub(crate) async fn list(call: Call) -> HandlerResult {
    let directory = call.hub().user_directory();
    let mut documents = Vec::new();
    for (name, issuer) in &directory.issuers {
        for subject in issuer.blocked() {
            let document = BlockedUser {
                issuer: name.clone(),
                subject: subject.to_owned(),
            };
            documents.push(document);
        }
    }
    respond::document(&documents)
}

/// Blocks a user at all issuers with the same URL. Before the response, every node refuses the user. Roost extension.
#[cfg_attr(test, utoipa::path(post, path = "/admin/blocked-users", operation_id = "blockUser",
    request_body = BlockedUser,
    responses(
        (status = 204),
        (status = 400, description = "An unknown issuer, or too many blocked users"),
        (status = 503))))]
pub(crate) async fn create(mut call: Call) -> HandlerResult {
    let user: BlockedUser = call.json().await?;
    audit(&call, &user.issuer, &user.subject);
    call.hub()
        .update_user_directory(call.user(), |directory| {
            directory.with_block(&user.issuer, &user.subject)
        })
        .await?;
    respond::no_content()
}

/// Unblocks a user. Roost extension.
#[cfg_attr(test, utoipa::path(delete, path = "/admin/blocked-users", operation_id = "unblockUser",
    params(
        ("issuer" = String, Query, description = "Name of the issuer"),
        ("subject" = String, Query, description = "The user's `sub` claim")),
    responses((status = 204), (status = 404), (status = 503))))]
pub(crate) async fn delete(call: Call) -> HandlerResult {
    let (Some(name), Some(subject)) = (call.query.get("issuer")?, call.query.get("subject")?)
    else {
        return Err(ApiError::invalid("issuer and subject are required"));
    };
    audit(&call, name, subject);
    let directory = call.hub().user_directory();
    let issuer = directory.issuers.get(name).ok_or_else(|| not_found(name))?;
    if !directory.is_blocked(issuer, subject) {
        return Err(ApiError::new(Code::NOT_FOUND, "this user is not blocked"));
    }
    call.hub()
        .update_user_directory(call.user(), |directory| {
            Ok(directory.without_block(name, subject))
        })
        .await?;
    respond::no_content()
}

fn audit(call: &Call, issuer: &str, subject: &str) {
    Record::set_subject(&call.request, subject);
    Record::set_details(&call.request, &format!("issuer={issuer:?}"));
}
