//! `/admin/roles`: the roles of an issuer's groups and users.

use roost_admin::oidc::{LimitedGrantResult, RoleGrant};
use roost_model::customer::Customers;
use roost_model::oidc::Grantee;
use roost_model::{Level, Role};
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
        let limited = issuer
            .limited_grants()
            .map(|(grantee, role, it)| (grantee, role, Some(it.names())));
        let whole = issuer.grants().map(|(grantee, role)| (grantee, role, None));
        for (grantee, role, customers) in whole.chain(limited) {
            let mut document = RoleGrant {
                role: role.to_string(),
                issuer: name.clone(),
                customers,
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

/// Grants a role to a group or a user. Repeating it has no effect, except to add customers. Roost extension.
#[cfg_attr(test, utoipa::path(post, path = "/admin/roles", operation_id = "grantRole",
    request_body = RoleGrant,
    responses(
        (status = 200, description = "Granted for customers", body = LimitedGrantResult),
        (status = 204),
        (status = 409, description = "Customers need a finished upgrade"),
        (status = 400, description = "An unknown role or issuer, or too many grants"),
        (status = 503))))]
pub(crate) async fn create(mut call: Call) -> HandlerResult {
    let grant: RoleGrant = call.json().await?;
    let (grantee, role) = parse(&grant)?;
    audit(&call, &grant, role);
    let (hub, customers) = (call.hub(), customers(&grant)?);
    if customers.is_some() {
        hub.require_level(Level::V0_8, "grants that are limited to customers")?;
    }
    hub.update_user_directory(call.user(), |directory| match customers.clone() {
        Some(customers) => directory.with_limited_grant(&grant.issuer, grantee, role, customers),
        None => directory.with_grant(&grant.issuer, grantee, role),
    })
    .await?;
    let Some(customers) = customers else {
        return respond::no_content();
    };
    let (devices, mut warnings) = hub.count_customer_devices(&customers).await;
    let roles = hub
        .user_directory()
        .issuers
        .get(&grant.issuer)
        .map(|it| it.roles_of(grantee));
    if let Some(roles) = roles.filter(|it| !it.is_empty()) {
        warnings.push(format!(
            "this group or subject also has roles for the whole hub: {roles}"
        ));
    }
    respond::document(&LimitedGrantResult { devices, warnings })
}

/// Revokes a role. Before the response, every node refuses requests that need it. Roost extension.
#[cfg_attr(test, utoipa::path(delete, path = "/admin/roles", operation_id = "revokeRole",
    params(
        ("role" = String, Query, description = "Name of the role"),
        ("issuer" = String, Query, description = "Name of the issuer"),
        ("group" = Option<String>, Query, description = "The group, unless `subject` is given"),
        ("subject" = Option<String>, Query, description = "The user's `sub` claim"),
        ("customer" = Option<Vec<String>>, Query,
            description = "Revokes the role only for this customer, instead of altogether; may be repeated")),
    responses((status = 204), (status = 404), (status = 503))))]
pub(crate) async fn delete(call: Call) -> HandlerResult {
    let grant = RoleGrant {
        role: call.query.get("role")?.unwrap_or_default().to_owned(),
        issuer: call.query.get("issuer")?.unwrap_or_default().to_owned(),
        group: call.query.get("group")?.map(str::to_owned),
        subject: call.query.get("subject")?.map(str::to_owned),
        customers: Some(Vec::from_iter(
            call.query.all("customer").map(str::to_owned),
        ))
        .filter(|it| !it.is_empty()),
    };
    let (grantee, role) = parse(&grant)?;
    audit(&call, &grant, role);
    let directory = call.hub().user_directory();
    let issuer = directory
        .issuers
        .get(&grant.issuer)
        .ok_or_else(|| not_found(&grant.issuer))?;
    let (customers, granted) = (customers(&grant)?, issuer.customers_of(grantee, role));
    let is_granted = match &customers {
        Some(customers) => granted.is_some_and(|it| it.includes(customers)),
        None => granted.is_some() || issuer.roles_of(grantee).contains(role),
    };
    if !is_granted {
        let limit = customers.map(|it| format!(" for {it}")).unwrap_or_default();
        let text = format!("the role {role} is not granted to this group or subject{limit}");
        return Err(ApiError::new(Code::NOT_FOUND, text));
    }
    call.hub()
        .update_user_directory(call.user(), |directory| {
            Ok(match &customers {
                Some(customers) => {
                    directory.without_limited_grant(&grant.issuer, grantee, role, customers)
                }
                None => directory.without_grant(&grant.issuer, grantee, role),
            })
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

fn customers(grant: &RoleGrant) -> Result<Option<Customers>, ApiError> {
    grant
        .customers
        .clone()
        .map(Customers::new)
        .transpose()
        .map_err(ApiError::invalid)
}

fn audit(call: &Call, grant: &RoleGrant, role: Role) {
    let (kind, name) = match grant.group.as_deref() {
        Some(group) => ("group", group),
        None => ("subject", grant.subject.as_deref().unwrap_or_default()),
    };
    Record::set_subject(&call.request, role.name());
    let limit = grant
        .customers
        .as_ref()
        .map(|it| format!("; customers={it:?}"))
        .unwrap_or_default();
    Record::set_details(
        &call.request,
        &format!("issuer={:?}; {kind}={name:?}{limit}", grant.issuer),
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
