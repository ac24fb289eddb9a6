//! Stateless sessions: a signed token in a cookie, which any node can verify.
//!
//! | token for | signed by | opens |
//! |---|---|---|
//! | `ui/sign-in` | the form or `roost dashboard`, with the key | a session |
//! | `ui/cookie` | the node, with the same key | the dashboard's listener |
//! | the whole hub | the node, for each request | the route; it never leaves the node |
//!
//! The resource must match exactly, so no other token can be exchanged for a longer-lived one, a cookie cannot renew
//! itself, and a cookie is invalid on the hub's own ports. Replacing a key ends its sessions.

use std::sync::Arc;
use std::time::Duration;

use actix_web::HttpRequest;
use actix_web::http::header;
use roost_cluster::CLUSTER_KEY_NAME;
use roost_edge::{Edge, Principal};
use roost_model::sas::encode_resource;
use roost_model::{ErrorCode, HubName, Permissions, SasToken, SymmetricKey, Timestamp, sign};

use super::Dashboard;
use crate::error::ApiError;
use crate::headers;

const SIGN_IN_RESOURCE: [&str; 2] = ["ui", "sign-in"];
const COOKIE_RESOURCE: [&str; 2] = ["ui", "cookie"];
const TOKEN_PREFIX: &str = "SharedAccessSignature ";

/// The subject of a session. A browser can hold one of each.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    /// Signed with the key of a hub's policy.
    Hub,
    /// Signed with the cluster key, which grants no access to hubs.
    Cluster,
}

/// A verified session.
pub(super) struct Session {
    pub(super) scope: Scope,
    /// Pinned to the session's hub.
    pub(super) edge: Edge,
    pub(super) principal: Principal,
    /// The hub's name or alias as the token has it.
    pub(super) host: HubName,
    pub(super) expires_at: Timestamp,
    key: SymmetricKey,
}

// === impl Scope ===

impl Scope {
    fn cookie_name(self, dashboard: &Dashboard) -> &'static str {
        match (self, dashboard.config.tls) {
            (Scope::Hub, true) => "__Host-roost",
            (Scope::Hub, false) => "roost",
            (Scope::Cluster, true) => "__Host-roost-cluster",
            (Scope::Cluster, false) => "roost-cluster",
        }
    }

    /// Returns the value of `Set-Cookie`; a lifetime of zero removes the cookie.
    pub(super) fn cookie(self, dashboard: &Dashboard, value: &str, lifetime: Duration) -> String {
        let name = self.cookie_name(dashboard);
        let seconds = lifetime.as_secs();
        let secure = if dashboard.config.tls { "; Secure" } else { "" };
        format!("{name}={value}; HttpOnly; SameSite=Strict; Path=/; Max-Age={seconds}{secure}")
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

    /// Returns the session in the request's cookie of that scope; `None` without such a cookie.
    pub(super) fn of(
        dashboard: &Dashboard,
        request: &HttpRequest,
        scope: Scope,
    ) -> Option<Result<Session, ApiError>> {
        let name = scope.cookie_name(dashboard);
        let lines = request.headers().get_all(header::COOKIE);
        let value = lines
            // Cookies of other programs on the same host may hold any bytes.
            .flat_map(|line| line.as_bytes().split(|byte| *byte == b';'))
            .filter_map(|cookie| std::str::from_utf8(cookie).ok())
            .find_map(|cookie| cookie.trim().strip_prefix(name)?.strip_prefix('='))?;
        let token = format!("{TOKEN_PREFIX}{value}");
        let verified = Session::verify(&dashboard.node, request, &token, COOKIE_RESOURCE);
        Some(match verified {
            Err(error) if error.code().status().is_server_error() => Err(error),
            Err(error) => Err(ended().because(error)),
            Ok(session) if session.scope != scope => Err(ended()),
            Ok(session) => Ok(session),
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
        let meta = Arc::clone(&node.unit().cluster().meta().borrow());
        let (scope, edge, principal, policy) = match &meta.cluster_key {
            Some(key) if token.policy() == Some(CLUSTER_KEY_NAME) => {
                let principal = node.authorize_operator(Some(text), &resource, Permissions::ALL)?;
                (Scope::Cluster, node.clone(), principal, Some(key))
            }
            _ => {
                let edge = node.for_request(&headers::host(request), Some(text))?;
                let principal = edge.authorize(Some(text), &resource, Permissions::NONE)?;
                let hub = meta.units.get(&edge.unit().id());
                let policy = hub.and_then(|hub| hub.settings.policies.get(&principal.policy));
                (Scope::Hub, edge, principal, policy)
            }
        };
        let mut keys = policy.into_iter().flat_map(|policy| policy.keys());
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

    /// Returns the token with which the hub's routes are called.
    pub(super) fn authorization(&self) -> String {
        self.token(&[])
    }

    /// Returns the value of `Set-Cookie`.
    pub(super) fn cookie(&self, dashboard: &Dashboard) -> String {
        let token = self.token(&COOKIE_RESOURCE);
        let value = token.trim_start_matches(TOKEN_PREFIX);
        self.scope
            .cookie(dashboard, value, dashboard.config.session)
    }

    fn token(&self, resource: &[&str]) -> String {
        let resource = encode_resource(&self.host, resource);
        let policy = Some(self.principal.policy.as_str());
        sign(&resource, &self.key, self.expires_at, policy)
    }
}

/// Returns the refusal of a request without a valid cookie.
pub(super) fn ended() -> ApiError {
    refusal("the session has ended or belongs to another hub: sign in again")
}

fn refusal(text: &str) -> ApiError {
    ApiError::new(ErrorCode::IotHubUnauthorized, text)
}
