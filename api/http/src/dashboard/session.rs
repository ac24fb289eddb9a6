//! Stateless sessions: a signed token in a cookie, which any node can verify.
//!
//! | token for | signed by | grants access to |
//! |---|---|---|
//! | `ui/sign-in` | the form or `roost dashboard`, with the key | a session |
//! | `ui/cookie` | the node, with the same key | the dashboard's listener |
//! | the whole hub | the node, for each request | a cluster route; it never leaves the node |
//!
//! The resource must match exactly, so no other token can be exchanged for a longer-lived one, a cookie cannot renew
//! itself, and a cookie is invalid on the hub's own ports. Replacing a key ends its sessions.
//!
//! A user's cookie holds a [`UserSession`] instead, signed with the hub's key for the issuer. Each request looks up the
//! user's roles and whether the user is blocked.

use std::time::{Duration, Instant};

use actix_web::http::header::HeaderName;
use actix_web::{HttpMessage as _, HttpRequest};
use roost_cluster::CLUSTER_KEY_NAME;
use roost_edge::{ClientKind, Edge, Principal, SignIn};
use roost_model::sas::encode_resource;
use roost_model::{
    Actions, ErrorCode, HubName, Permissions, SasToken, SymmetricKey, Timestamp, User, sign,
};
use serde::{Deserialize, Serialize};

use super::Dashboard;
use super::cookie::{self, Cookie};
use crate::audit::Record;
use crate::error::ApiError;
use crate::{filter, headers};

const SIGN_IN_RESOURCE: [&str; 2] = ["ui", "sign-in"];
const COOKIE_RESOURCE: [&str; 2] = ["ui", "cookie"];
const TOKEN_PREFIX: &str = "SharedAccessSignature ";

/// The action name under which sign-ins appear in the audit log.
pub(super) const SIGN_IN_ACTION: &str = "sign in to dashboard";

/// The maximum lifetime of a user's session. It bounds the time until a change at the identity provider takes effect.
const MAX_USER_SESSION: Duration = Duration::from_secs(60 * 60);

/// Whether a session is for a hub or for the cluster. A browser can hold one session per scope.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    /// Signed with the key of a hub's policy or issuer.
    Hub,
    /// Signed with the cluster key, which grants no access to hubs.
    Cluster,
}

/// A verified session.
pub(super) struct Session {
    pub(super) scope: Scope,
    /// The edge handle for the session's hub.
    pub(super) edge: Edge,
    pub(super) principal: Principal,
    /// The hub's name or alias as written in the token.
    pub(super) host: HubName,
    pub(super) expires_at: Timestamp,
    key: SymmetricKey,
}

/// The content of a user's cookie.
#[derive(Serialize, Deserialize)]
struct UserSession {
    hub: String,
    user: User,
    /// In Unix milliseconds.
    expires_at: u64,
}

// === impl Scope ===

impl Scope {
    fn cookie(self) -> Cookie {
        match self {
            Scope::Hub => Cookie::Hub,
            Scope::Cluster => Cookie::Cluster,
        }
    }
}

// === impl Session ===

impl Session {
    /// Begins a session with a sign-in token.
    pub(super) fn begin(
        dashboard: &Dashboard,
        request: &HttpRequest,
        token: &str,
    ) -> Result<Session, ApiError> {
        let mut session = Session::verify(&dashboard.node, request, token, SIGN_IN_RESOURCE)?;
        let now = dashboard.node.now();
        session.expires_at = now.saturating_add(dashboard.config.session);
        Ok(session)
    }

    /// Begins the session of a user whom the provider has authenticated. `key` is the issuer's cookie key.
    pub(super) fn begin_for_user(
        dashboard: &Dashboard,
        edge: &Edge,
        sign_in: SignIn,
        key: SymmetricKey,
    ) -> Result<Session, ApiError> {
        let SignIn { user, explanation } = sign_in;
        let described = match user.name.as_str() {
            "" => format!("the user {user}"),
            name => format!("the user {user} ({name})"),
        };
        // The user is authenticated, so the error may reveal the cause.
        let roles = edge.user_roles(&user).map_err(|error| {
            refusal(&format!("the hub's owner has blocked {described}")).because(error)
        })?;
        if roles.is_empty()
            && edge
                .client()
                .user_directory()
                .customer_rights(&user)
                .is_empty()
        {
            return Err(refusal(&format!(
                "{described} has no role in this hub: {explanation}. The hub's owner grants roles with `roost role grant`"
            )));
        }
        let lifetime = dashboard.config.session.min(MAX_USER_SESSION);
        Session::of_user(edge.clone(), user, edge.now().saturating_add(lifetime), key)
    }

    /// Returns the session in the request's cookie of that scope; `None` without such a cookie.
    pub(super) fn of(
        dashboard: &Dashboard,
        request: &HttpRequest,
        scope: Scope,
    ) -> Option<Result<Session, ApiError>> {
        let value = scope.cookie().get(&dashboard.config, request)?;
        let verified = if let Some(content) = cookie::decode_unverified(value) {
            Session::verify_user(&dashboard.node, request, value, content)
        } else {
            let token = format!("{TOKEN_PREFIX}{value}");
            Session::verify(&dashboard.node, request, &token, COOKIE_RESOURCE)
        };
        let forbidden = ErrorCode::IotHubUnauthorizedAccess.number();
        Some(match verified {
            Err(error) if error.code().status().is_server_error() => Err(error),
            // Signing in again would not get past the hub's allow lists.
            Err(error) if error.code().number == forbidden => Err(error),
            Err(error) => Err(ended_error().because(error)),
            Ok(session) if session.scope != scope => Err(ended_error()),
            Ok(session) => Ok(session),
        })
    }

    fn verify_user(
        node: &Edge,
        request: &HttpRequest,
        value: &str,
        content: UserSession,
    ) -> Result<Session, ApiError> {
        let edge = check_address(request, &node.named(&content.hub)?)?;
        let addressed = node.named_exclusively(&headers::host(request));
        if addressed
            .is_some_and(|addressed| addressed.cluster_hub().id() != edge.cluster_hub().id())
        {
            return Err(refusal("the cookie is for another hub"));
        }
        let directory = edge.client().user_directory();
        let issuer = directory.issuers.get(&content.user.issuer);
        let key = issuer
            .map(|issuer| issuer.cookie_key(&edge.hub()))
            .filter(|key| Cookie::Hub.verify(value, key))
            .ok_or_else(|| refusal("the cookie was not signed for an issuer of this hub"))?;
        let expires_at = Timestamp(content.expires_at);
        if expires_at <= edge.now() {
            return Err(refusal("the cookie has expired"));
        }
        Session::of_user(edge, content.user, expires_at, key)
    }

    fn of_user(
        edge: Edge,
        user: User,
        expires_at: Timestamp,
        key: SymmetricKey,
    ) -> Result<Session, ApiError> {
        let principal = edge.authorize_user(user, expires_at, Actions::NONE)?;
        if principal.permissions.is_empty() && principal.customer_rights.is_empty() {
            return Err(refusal("the user no longer has a role"));
        }
        Ok(Session {
            scope: Scope::Hub,
            host: edge.hub(),
            edge,
            principal,
            expires_at,
            key,
        })
    }

    fn verify(
        node: &Edge,
        request: &HttpRequest,
        text: &str,
        resource: [&str; 2],
    ) -> Result<Session, ApiError> {
        let incomplete = || {
            refusal(
                "the link is incomplete: copy all of it, or make a new one with `roost dashboard`",
            )
        };
        let token = SasToken::parse(text).map_err(|_| incomplete())?;
        if token.path() != resource {
            return Err(refusal(
                "this token was not made for the dashboard: sign in with a connection string, or with a link from `roost dashboard`",
            ));
        }
        if token.is_expired(node.now()) {
            return Err(refusal(
                "the link has expired: make a new one with `roost dashboard`",
            ));
        }
        let meta = node.cluster_hub().cluster().meta_state();
        let (scope, edge, principal, policy) = match &meta.cluster_key {
            Some(key) if token.policy() == Some(CLUSTER_KEY_NAME) => {
                let principal = node.authorize_operator(Some(text), &resource, Permissions::ALL)?;
                (Scope::Cluster, node.clone(), principal, Some(key.clone()))
            }
            _ => {
                let edge = node.for_request(&headers::host(request), Some(text))?;
                let edge = check_address(request, &edge)?;
                let principal = edge.authorize_actions(Some(text), &resource, Actions::NONE)?;
                let limited = edge.client().limited_policy(&principal.policy);
                let policy = limited
                    .map(|it| it.signer)
                    .or_else(|| edge.client().policy(&principal.policy));
                (Scope::Hub, edge, principal, policy)
            }
        };
        let mut keys = policy.iter().flat_map(|policy| policy.keys());
        let key = keys.find(|key| key.fingerprint() == principal.key());
        let host = token.host().split(':').next().unwrap_or_default();
        Ok(Session {
            key: key
                .cloned()
                .ok_or_else(|| refusal("the key has been replaced"))?,
            host: HubName::parse(host).map_err(|_| incomplete())?,
            expires_at: token.expires_at(),
            scope,
            edge,
            principal,
        })
    }

    /// Returns the token for the cluster routes, which accept only keys; `None` for a user.
    pub(super) fn operator_token(&self) -> Option<String> {
        self.principal.user().is_none().then(|| self.token(&[]))
    }

    /// Counts the sign-in, names its caller in the audit record, and returns the header that sets the cookie.
    pub(super) fn issue_cookie(
        &self,
        dashboard: &Dashboard,
        request: &HttpRequest,
    ) -> Result<(HeaderName, String), ApiError> {
        Record::set_caller(request, Some(&self.principal), "");
        let config = &dashboard.config;
        let caller = self.principal.to_string();
        dashboard
            .limits
            .admit_sign_in(self.edge.cluster_hub().id(), caller, Instant::now())?;
        let Some(user) = self.principal.user() else {
            let token = self.token(&COOKIE_RESOURCE);
            let value = token.trim_start_matches(TOKEN_PREFIX);
            return Ok(self.scope.cookie().set(config, value, config.session));
        };
        let content = UserSession {
            hub: self.host.to_string(),
            user: user.clone(),
            expires_at: self.expires_at.as_millis(),
        };
        let value = Cookie::Hub.sign(&content, &self.key)?;
        if value.len() > cookie::MAX_VALUE_BYTES {
            return Err(refusal(
                "too many of your groups have a role to fit into a cookie: the hub's owner must grant roles to fewer groups",
            ));
        }
        Ok(Cookie::Hub.set(config, &value, config.session.min(MAX_USER_SESSION)))
    }

    fn token(&self, resource: &[&str]) -> String {
        let resource = encode_resource(&self.host, resource);
        let policy = Some(self.principal.policy.as_str());
        sign(&resource, &self.key, self.expires_at, policy)
    }
}

/// Applies the hub's IP filter. Returns a handle that carries the client's address, so that the filter can be applied
/// again to long-running streams.
pub(super) fn check_address(request: &HttpRequest, edge: &Edge) -> Result<Edge, ApiError> {
    let edge = edge.clone().for_peer(filter::address(request));
    filter::check(request, &edge, ClientKind::Service)?;
    Ok(edge)
}

/// Selects the request's hub, and names it in the log line and the audit record.
pub(super) fn attribute_to_hub(request: &HttpRequest, edge: &Edge) {
    Record::set_hub(request, edge.hub_label());
    request.extensions_mut().insert(edge.clone());
}

/// Returns the error for a request without a valid cookie.
pub(super) fn ended_error() -> ApiError {
    refusal("the session has ended or belongs to another hub: sign in again")
}

pub(super) fn refusal(text: &str) -> ApiError {
    ApiError::new(ErrorCode::IotHubUnauthorized, text)
}
