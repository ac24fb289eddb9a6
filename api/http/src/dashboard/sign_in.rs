//! `/ui/session`: sign-in, sign-out and the current session.

use std::collections::BTreeMap;

use actix_web::http::header;
use actix_web::{HttpRequest, HttpResponse};
use percent_encoding::percent_decode_str;
use roost_model::Permissions;
use serde::Serialize;
use serde_json::json;

use super::Dashboard;
use super::code_flow::Client;
use super::cookie::Cookie;
use super::session::{self, Scope, Session};
use crate::audit::{self, Record};
use crate::error::ApiError;
use crate::query::Query;
use crate::respond::HandlerResult;
use crate::{filter, headers};

pub(super) const PATH: &str = "/ui/session";

/// The browser's sessions. Corresponds to `Session` in `api/http/ui/src/core/session.ts`.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct SessionDocument {
    hub: Option<HubSession>,
    /// Whether the browser may call the cluster routes.
    is_operator: bool,
    /// The node's time in Unix milliseconds. The page uses it for tokens and dates instead of the browser's clock.
    now: u64,
    /// Where a browser without a session can sign in.
    issuers: Vec<IssuerLink>,
    /// Why the last sign-in at a provider failed, or why no provider is offered.
    problem: Option<String>,
}

#[derive(Debug, Serialize)]
struct IssuerLink {
    name: String,
    url: String,
}

#[derive(Debug, Serialize)]
struct HubSession {
    name: String,
    /// `HostName=` of the connection string that signed in.
    host: String,
    /// The policy's name. It is empty if a user signed in.
    policy: String,
    /// The user's display name, or else the subject.
    user: Option<String>,
    /// Identifies the hub, and the policy or user. Unsaved input returns only to a session with the same value.
    principal: String,
    rights: String,
    roles: Vec<String>,
    actions: Vec<String>,
    /// The further actions for the devices of each customer.
    customers: BTreeMap<String, Vec<String>>,
}

impl HubSession {
    fn new(session: Session) -> Self {
        let permissions = session.principal.permissions;
        let user = session.principal.user().map(|user| {
            if user.name.is_empty() {
                user.subject.clone()
            } else {
                user.name.clone()
            }
        });
        let name = session.edge.hub().to_string();
        let subject = session.principal.user();
        let subject = subject.map(|user| [&user.issuer_url, &user.subject]);
        let hub = session.edge.cluster_hub().id().get();
        let principal = json!([name, hub, session.principal.policy, subject]).to_string();
        HubSession {
            name,
            customers: session.principal.customer_rights.action_names(),
            host: session.host.to_string(),
            policy: session.principal.policy,
            user,
            principal,
            rights: permissions.rights().to_string(),
            roles: permissions.roles().names(),
            actions: permissions
                .actions()
                .iter()
                .map(|action| action.to_string())
                .collect(),
        }
    }
}

/// Returns the current sessions. Invalid cookies are ignored.
pub(super) fn session_status(dashboard: &Dashboard, request: &HttpRequest) -> HandlerResult {
    let session = |scope| match Session::of(dashboard, request, scope) {
        Some(Err(error)) if error.code().status().is_server_error() => Err(error),
        session => Ok(session.and_then(Result::ok)),
    };
    let hub = session(Scope::Hub)?;
    let cluster = session(Scope::Cluster)?;
    let node = &dashboard.node;
    let token = cluster
        .as_ref()
        .or(hub.as_ref())
        .and_then(Session::operator_token);
    let is_operator = token.is_some_and(|token| {
        let node = node.clone().for_peer(filter::address(request));
        node.authorize_operator(Some(&token), &["admin"], Permissions::ALL)
            .is_ok()
    });
    let mut document = SessionDocument {
        hub: hub.map(HubSession::new),
        is_operator,
        now: node.now().as_millis(),
        issuers: Vec::new(),
        problem: None,
    };
    if document.hub.is_none() && !is_operator {
        match issuer_links(dashboard, request) {
            Ok(links) => document.issuers = links,
            Err(error) => document.problem = Some(error.text().to_owned()),
        }
    }
    let mut response = HttpResponse::Ok();
    if let Some(text) = Cookie::Problem.get(&dashboard.config, request) {
        document.problem = Some(percent_decode_str(text).decode_utf8_lossy().into_owned());
        response.append_header(Cookie::Problem.remove(&dashboard.config));
    }
    Ok(response.json(document))
}

/// Lists the issuers of the hub named by the query parameter `hub`, or else by the `Host` header.
fn issuer_links(dashboard: &Dashboard, request: &HttpRequest) -> Result<Vec<IssuerLink>, ApiError> {
    let query = Query::parse(request.query_string())?;
    let edge = match query.get("hub")? {
        Some(name) => dashboard.node.named(name)?,
        None => dashboard.node.for_request(&headers::host(request), None)?,
    };
    let clients = Client::all(&edge);
    if !clients.is_empty() {
        session::check_address(request, &edge)?;
    }
    let links = clients.into_iter().map(|client| IssuerLink {
        url: client.start_url(&dashboard.config, request, &edge),
        name: client.issuer,
    });
    Ok(links.collect())
}

/// Exchanges the sign-in token in `Authorization` for a cookie.
pub(super) fn begin(dashboard: &Dashboard, request: &HttpRequest) -> HandlerResult {
    audit::check_capacity()?;
    let record = Record::begin_action(request, session::SIGN_IN_ACTION, "");
    let outcome = issue_cookie(dashboard, request);
    record.complete(&outcome);
    outcome
}

fn issue_cookie(dashboard: &Dashboard, request: &HttpRequest) -> HandlerResult {
    let token = request.headers().get(header::AUTHORIZATION);
    let token = token.and_then(|token| token.to_str().ok());
    let token =
        token.ok_or_else(|| ApiError::missing("signing in needs a token in Authorization"))?;
    let session = Session::begin(dashboard, request, token)?;
    if session.scope == Scope::Hub {
        session::attribute_to_hub(request, &session.edge);
    }
    let cookie = session.issue_cookie(dashboard, request)?;
    Ok(HttpResponse::NoContent().insert_header(cookie).finish())
}

/// Removes both cookies from the browser.
pub(super) fn end(dashboard: &Dashboard) -> HttpResponse {
    let mut response = HttpResponse::NoContent();
    for cookie in [Cookie::Hub, Cookie::Cluster] {
        response.append_header(cookie.remove(&dashboard.config));
    }
    response.finish()
}
