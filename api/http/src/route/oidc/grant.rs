//! `/admin/roles`: the roles of an issuer's groups and users.

use roost_admin::oidc::RoleGrant;
use roost_model::Role;
use roost_model::oidc::Grantee;
use roost_service::prelude::*;

use super::issuer::not_found;
use crate::audit::Record;
use crate::call::Call;
use crate::error::{ApiError, Code};
use crate::respond::{self, HandlerResult};

/// Lists the grants of roles. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/admin/roles", operation_id = "listRoleGrants",
    responses((status = 200, body = Vec<RoleGrant>))))]
pub(crate) async fn list(call: Call) -> HandlerResult {
    let directory = call.hub().user_directory();
    let mut documents = Vec::new();
    for (name, issuer) in &directory.issuers {
        for (grantee, role) in issuer.grants() {
            let mut document = RoleGrant {
                role: role.to_string(),
                issuer: name.clone(),
                ..RoleGrant::default()
            };
            match grantee {
                Grantee::Group(group) => document.group = Some(group.to_owned()),
                Grantee::Subject(subject) => document.subject = Some(subject.to_owned()),
            }
            documents.push(document);
        }
    }
    respond::document(&documents)
}

/// Grants a role to a group or a user. Repeating it has no effect. Roost extension.
#[cfg_attr(test, utoipa::path(post, path = "/admin/roles", operation_id = "grantRole",
    request_body = RoleGrant,
    responses(
        (status = 204),
        (status = 400, description = "An unknown role or issuer, or too many grants"),
        (status = 503))))]
pub(crate) async fn create(mut call: Call) -> HandlerResult {
    let grant: RoleGrant = call.json().await?;
    let (grantee, role) = parse(&grant)?;
    audit(&call, &grant, role);
    call.hub()
        .update_user_directory(call.user(), |directory| {
            directory.with_grant(&grant.issuer, grantee, role)
        })
        .await?;
    respond::no_content()
}

/// Revokes a role. Before the response, every node refuses requests that need it. Roost extension.
#[cfg_attr(test, utoipa::path(delete, path = "/admin/roles", operation_id = "revokeRole",
    params(
        ("role" = String, Query, description = "Name of the role"),
        ("issuer" = String, Query, description = "Name of the issuer"),
        ("group" = Option<String>, Query, description = "The group, unless `subject` is given"),
        ("subject" = Option<String>, Query, description = "The user's `sub` claim")),
    responses((status = 204), (status = 404), (status = 503))))]
pub(crate) async fn delete(call: Call) -> HandlerResult {
    let grant = RoleGrant {
        role: call.query.get("role")?.unwrap_or_default().to_owned(),
        issuer: call.query.get("issuer")?.unwrap_or_default().to_owned(),
        group: call.query.get("group")?.map(str::to_owned),
        subject: call.query.get("subject")?.map(str::to_owned),
    };
    let (grantee, role) = parse(&grant)?;
    audit(&call, &grant, role);
    let directory = call.hub().user_directory();
    let issuer = directory
        .issuers
        .get(&grant.issuer)
        .ok_or_else(|| not_found(&grant.issuer))?;
    if !issuer.roles_of(grantee).contains(role) {
        let text = format!("the role {role} is not granted to this group or subject");
        return Err(ApiError::new(Code::NOT_FOUND, text));
    }
    call.hub()
        .update_user_directory(call.user(), |directory| {
            Ok(directory.without_grant(&grant.issuer, grantee, role))
        })
        .await?;
    respond::no_content()
}

fn parse(grant: &RoleGrant) -> Result<(Grantee<'_>, Role), ApiError> {
    let role = grant
        .role
        .parse::<Role>()
        .map_err(|error| ApiError::invalid(error.to_string()))?;
    if grant.issuer.is_empty() {
        return Err(ApiError::invalid("issuer is required"));
    }
    match (grant.group.as_deref(), grant.subject.as_deref()) {
        (Some(group), None) => Ok((Grantee::Group(group), role)),
        (None, Some(subject)) => Ok((Grantee::Subject(subject), role)),
        _ => Err(ApiError::invalid(
            "exactly one of group and subject is required",
        )),
    }
}

fn audit(call: &Call, grant: &RoleGrant, role: Role) {
    let (kind, name) = match grant.group.as_deref() {
        Some(group) => ("group", group),
        None => ("subject", grant.subject.as_deref().unwrap_or_default()),
    };
    Record::set_subject(&call.request, role.name());
    Record::set_details(
        &call.request,
        &format!("issuer={:?}; {kind}={name:?}", grant.issuer),
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_grant_needs_a_known_role_an_issuer_and_one_grantee() {
        for (body, cause) in [
            (r#"{"role":"admin","issuer":"i","group":"g"}"#, "not a role"),
            (r#"{"role":"reader","group":"g"}"#, "issuer is required"),
            (r#"{"role":"reader","issuer":"i"}"#, "exactly one"),
            (
                r#"{"role":"reader","issuer":"i","group":"g","subject":"s"}"#,
                "exactly one",
            ),
        ] {
            let grant: RoleGrant = serde_json::from_str(body).unwrap();
            let error = parse(&grant).unwrap_err();
            assert_eq!(error.code().number, 400_004);
            assert!(error.text().contains(cause), "{error}");
        }
    }
}
