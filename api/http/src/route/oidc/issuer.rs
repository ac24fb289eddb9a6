//! `/admin/issuers`: the OpenID Connect providers that a hub trusts.

use actix_web::http::StatusCode;
use roost_admin::oidc::{Issuer, IssuerUpdate, SignInIssuer, TokenTest, TokenTestResult};
use roost_model::oidc::{IssuerSettings, Provider};
use roost_model::routing::Secret;
use roost_service::prelude::*;

use crate::audit::Record;
use crate::call::Call;
use crate::error::{ApiError, Code};
use crate::headers::precondition;
use crate::respond::{self, HandlerResult};

/// Lists the issuers. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/admin/issuers", operation_id = "listIssuers",
    responses((status = 200, body = Vec<Issuer>))))]
pub(crate) async fn list(call: Call) -> HandlerResult {
    let directory = call.hub().user_directory();
    let documents: Vec<_> = directory
        .issuers
        .iter()
        .map(|(name, issuer)| to_document(name, &issuer.settings, &issuer.provider))
        .collect();
    respond::document(&documents)
}

/// Reads an issuer, without its client secret. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/admin/issuers/{name}", operation_id = "getIssuer",
    responses((status = 200, body = Issuer, headers(("ETag" = String))), (status = 404))))]
pub(crate) async fn get(call: Call) -> HandlerResult {
    let name = call.params.get("name");
    let directory = call.hub().user_directory();
    let issuer = directory.issuers.get(name).ok_or_else(|| not_found(name))?;
    let document = to_document(name, &issuer.settings, &issuer.provider);
    respond::tagged(
        StatusCode::OK,
        &issuer.settings.etag().to_string(),
        &document,
    )
}

/// Creates or replaces an issuer, and fetches its provider's metadata and keys. Grants and blocks are kept. A new
/// audience, client id or groups claim ends its users' sessions. Roost extension.
#[cfg_attr(test, utoipa::path(put, path = "/admin/issuers/{name}", operation_id = "putIssuer",
    params(
        ("name" = String, Path, description = "1 to 64 letters, digits, `-`, `.` or `_`"),
        ("If-Match" = Option<String>, Header, description = "Replace it only if it has this ETag; `*` is ignored"),
        ("If-None-Match" = Option<String>, Header, description = "`*`: do not replace an issuer")),
    request_body = IssuerUpdate,
    responses(
        (status = 200, description = "Replaced", body = Issuer),
        (status = 201, description = "Created", body = Issuer),
        (status = 400, description = "Invalid settings, or an unusable provider"),
        (status = 409), (status = 412), (status = 503))))]
pub(crate) async fn put(mut call: Call) -> HandlerResult {
    let request: IssuerUpdate = call.json().await?;
    let name = call.params.get("name");
    let directory = call.hub().user_directory();
    let before = directory.issuers.get(name).map(|issuer| &issuer.settings);
    let settings = parse_settings(request, before)?;
    // A URL with credentials is refused below, and must not reach the audit log.
    let url = settings.url.rsplit('@').next().unwrap_or_default();
    let mut details = format!("url={url:?}; audience={:?}", settings.audience);
    if settings.allows_id_tokens {
        details.push_str("; allowIdTokens=true");
    }
    Record::set_details(&call.request, &details);
    let provider = call
        .hub()
        .put_issuer(
            call.user(),
            name,
            settings.clone(),
            precondition(call.headers()),
        )
        .await?;
    let status = if before.is_some() {
        StatusCode::OK
    } else {
        StatusCode::CREATED
    };
    respond::with_status(status, &to_document(name, &settings, &provider))
}

/// Deletes an issuer with its grants. Before the response, every node refuses its users. Roost extension.
#[cfg_attr(test, utoipa::path(delete, path = "/admin/issuers/{name}", operation_id = "deleteIssuer",
    responses((status = 204), (status = 404), (status = 503))))]
pub(crate) async fn delete(call: Call) -> HandlerResult {
    let name = call.params.get("name");
    if !call.hub().user_directory().issuers.contains_key(name) {
        return Err(not_found(name));
    }
    call.hub()
        .update_user_directory(call.user(), |directory| Ok(directory.without_issuer(name)))
        .await?;
    respond::no_content()
}

/// Reports the claims and roles of a bearer token, or why it is refused. Roost extension.
#[cfg_attr(test, utoipa::path(post, path = "/admin/token-test", operation_id = "testToken",
    request_body = TokenTest,
    responses((status = 200, body = TokenTestResult))))]
pub(crate) async fn test_token(mut call: Call) -> HandlerResult {
    let request: TokenTest = call.json().await?;
    if request.token.is_empty() {
        return Err(ApiError::invalid("token is required"));
    }
    let report = call.edge().test_token(&request.token).await;
    let mut result = TokenTestResult::default();
    match report.user {
        Err(refusal) => result.reason = Some(refusal.to_string()),
        Ok(user) => {
            let limited = call.hub().user_directory().customer_rights(&user);
            match call.edge().user_roles(&user) {
                Err(refusal) => result.reason = Some(refusal.to_string()),
                Ok(roles) if roles.is_empty() && limited.is_empty() => {
                    result.reason = Some(format!(
                        "no role is granted to the user or their groups: {}",
                        report.explanation.unwrap_or_default()
                    ));
                }
                Ok(roles) => result.roles = [roles.names(), limited.role_names()].concat(),
            }
            result.issuer = Some(user.issuer);
            result.subject = Some(user.subject);
            result.display_name = Some(user.name).filter(|name| !name.is_empty());
            result.groups = user.groups;
        }
    }
    result.accepted = result.reason.is_none();
    result.claims = report.claims;
    result.warnings = report.warnings;
    respond::document(&result)
}

/// Lists the issuers at which people can sign in. It needs no credential; `Host` selects the hub. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/admin/sign-in", operation_id = "listSignInIssuers",
    responses((status = 200, body = Vec<SignInIssuer>))))]
pub(crate) async fn sign_in(call: Call) -> HandlerResult {
    let directory = call.hub().user_directory();
    let documents = directory.issuers.iter().filter_map(|(name, issuer)| {
        let document = SignInIssuer {
            client_id: issuer.settings.client_id.clone()?,
            name: name.clone(),
            url: issuer.settings.url.clone(),
            audience: issuer.settings.audience.clone(),
            scope: issuer.settings.scope.clone(),
            groups_claim: Some(issuer.settings.groups_claim.clone()),
            ca_certificate: issuer.settings.ca_certificate.clone(),
            token_endpoint: issuer.provider.token_endpoint.clone(),
            device_authorization_endpoint: issuer.provider.device_authorization_endpoint.clone(),
        };
        Some(document)
    });
    respond::document(&Vec::from_iter(documents))
}

fn parse_settings(
    request: IssuerUpdate,
    before: Option<&IssuerSettings>,
) -> Result<IssuerSettings, ApiError> {
    let url = request
        .url
        .ok_or_else(|| ApiError::invalid("url is required"))?;
    let audience = request
        .audience
        .ok_or_else(|| ApiError::invalid("audience is required"))?;
    let mut settings = IssuerSettings::new(url, audience);
    settings.client_id = request.client_id;
    settings.ca_certificate = request.ca_certificate;
    settings.allows_id_tokens = request.allow_id_tokens.unwrap_or(false);
    settings.scope = request.scope.unwrap_or(settings.scope);
    settings.groups_claim = request.groups_claim.unwrap_or(settings.groups_claim);
    settings.client_secret = match request.client_secret {
        Some(secret) => (!secret.is_empty()).then(|| Secret::new(secret)),
        None => before
            .filter(|before| before.url == settings.url && before.client_id == settings.client_id)
            .and_then(|before| before.client_secret.clone()),
    };
    Ok(settings)
}

fn to_document(name: &str, settings: &IssuerSettings, provider: &Provider) -> Issuer {
    Issuer {
        name: name.to_owned(),
        url: settings.url.clone(),
        audience: settings.audience.clone(),
        client_id: settings.client_id.clone(),
        has_client_secret: settings.client_secret.is_some(),
        scope: settings.scope.clone(),
        groups_claim: settings.groups_claim.clone(),
        ca_certificate: settings.ca_certificate.clone(),
        allow_id_tokens: settings.allows_id_tokens,
        key_ids: provider.keys.iter().map(|key| key.id.clone()).collect(),
        warnings: settings.warnings(),
    }
}

pub(super) fn not_found(name: &str) -> ApiError {
    let name = roost_model::shorten(name, 64);
    ApiError::new(
        Code::NOT_FOUND,
        format!("there is no issuer named {name:?}"),
    )
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_omitted_secret_is_kept_only_for_the_same_provider_and_client() {
        let request = |url: &str, client: &str, secret: Option<&str>| -> IssuerUpdate {
            let body =
                json!({"url": url, "audience": "hub", "clientId": client, "clientSecret": secret});
            serde_json::from_value(body).unwrap()
        };
        let before = parse_settings(request("https://a", "roost", Some("s")), None).unwrap();
        for (update, is_kept) in [
            (request("https://a", "roost", None), true),
            (request("https://a", "roost", Some("")), false),
            (request("https://b", "roost", None), false),
            (request("https://a", "other", None), false),
        ] {
            let after = parse_settings(update, Some(&before)).unwrap();
            assert_eq!(after.client_secret.is_some(), is_kept, "{after:?}");
        }
    }
}
