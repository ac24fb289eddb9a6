//! The documents of `/admin/issuers`, `/admin/roles`, `/admin/users`, `/admin/blocked-users` and `/admin/sign-in`.

use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// An OpenID Connect provider whose tokens the hub accepts.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Issuer {
    pub name: String,
    /// The `iss` claim of its tokens.
    pub url: String,
    /// The `aud` claim of its access tokens.
    pub audience: String,
    /// The client with which people sign in.
    pub client_id: Option<String>,
    pub has_client_secret: bool,
    /// The scopes that a sign-in asks for, separated by spaces.
    pub scope: String,
    pub groups_claim: String,
    /// The CAs of the provider's TLS certificate, in PEM.
    pub ca_certificate: Option<String>,
    /// Whether ID tokens with the audience are accepted as access tokens.
    #[serde(default)]
    pub allow_id_tokens: bool,
    /// The `kid` of each stored signing key.
    pub key_ids: Vec<String>,
    /// Settings that are valid but risky.
    pub warnings: Vec<String>,
}

/// A request to create or replace an issuer.
#[derive(Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct IssuerUpdate {
    /// Required. Exactly the `iss` claim of its tokens, beginning with `https://`.
    pub url: Option<String>,
    /// Required. The `aud` claim of access tokens. It must differ from the client id, unless ID tokens are allowed.
    pub audience: Option<String>,
    /// The client with which people sign in. Without it, only bearer tokens work.
    pub client_id: Option<String>,
    /// When absent, the stored secret is kept unless the URL or the client id changes. An empty string removes it.
    pub client_secret: Option<String>,
    /// The scopes that a sign-in asks for. Defaults to `openid profile`.
    pub scope: Option<String>,
    /// A claim's name, or a path such as `realm_access.roles`. Defaults to `groups`.
    pub groups_claim: Option<String>,
    /// The CAs of the provider's TLS certificate, in PEM. Defaults to the system's.
    pub ca_certificate: Option<String>,
    /// Whether to accept ID tokens with the audience as access tokens. Defaults to `false`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub allow_id_tokens: Option<bool>,
}

/// A role of a group or of one user. Exactly one of `group` and `subject` is present.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RoleGrant {
    pub role: String,
    /// The issuer's name.
    pub issuer: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// The user's `sub` claim.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    /// Limits the role to the devices of these customers. Without it, the role is for the whole hub.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub customers: Option<Vec<String>>,
}

/// The result of granting a role for customers.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
pub struct LimitedGrantResult {
    /// The number of their devices, unless it could not be counted.
    pub devices: Option<u64>,
    pub warnings: Vec<String>,
}

/// A user who is refused regardless of grants.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct BlockedUser {
    /// The issuer's name.
    pub issuer: String,
    /// The user's `sub` claim.
    pub subject: String,
}

/// A person or back end that has presented a valid token.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct KnownUser {
    /// The issuer's name. A user is listed for each issuer with the provider's URL.
    pub issuer: String,
    /// The user's `sub` claim.
    pub subject: String,
    /// The `sub` claim of ID tokens, if it differs. Grants and blocks of either subject apply.
    pub id_token_subject: Option<String>,
    /// The display name, user name, email address and client id, as far as the tokens had them.
    pub names: Vec<String>,
}

/// A token to test.
#[derive(Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct TokenTest {
    /// A JWT, with or without `Bearer `.
    pub token: String,
}

/// How the hub treats a token.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct TokenTestResult {
    /// Whether the token is valid and its user has a role.
    pub accepted: bool,
    /// Why it is refused.
    pub reason: Option<String>,
    /// The issuer's name, if the token is valid.
    pub issuer: Option<String>,
    pub subject: Option<String>,
    pub display_name: Option<String>,
    /// The user's groups that have a grant.
    pub groups: Vec<String>,
    pub roles: Vec<String>,
    /// Further probable mistakes, each with the setting that corrects it.
    #[serde(default)]
    pub warnings: Vec<String>,
    /// The claims, if they can be decoded. Those of a refused token may be forged.
    #[schema(value_type = Option<Object>)]
    pub claims: Option<serde_json::Value>,
}

/// The settings that a client needs to sign in at an issuer.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct SignInIssuer {
    pub name: String,
    pub url: String,
    pub audience: String,
    pub client_id: String,
    pub scope: String,
    pub groups_claim: Option<String>,
    pub device_authorization_endpoint: Option<String>,
    pub token_endpoint: Option<String>,
    /// The CAs of the provider's TLS certificate, in PEM.
    pub ca_certificate: Option<String>,
}

impl fmt::Debug for IssuerUpdate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("IssuerUpdate")
            .field("url", &self.url)
            .finish_non_exhaustive()
    }
}

impl fmt::Debug for TokenTest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TokenTest").finish_non_exhaustive()
    }
}
