//! `/ui/session`: signing in and out, and who is signed in.

use std::time::Duration;

use actix_web::http::header;
use actix_web::{HttpRequest, HttpResponse};
use roost_model::Permissions;
use serde::Serialize;

use super::Dashboard;
use super::session::{Scope, Session};
use crate::audit::{self, Record};
use crate::error::ApiError;
use crate::respond::{self, Answer};

pub(super) const PATH: &str = "/ui/session";

/// The browser's sessions; `Session` in `api/http/ui/src/session.ts`.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct SessionDocument {
    hub: Option<HubSession>,
    /// Whether the routes about the cluster are open to it.
    is_operator: bool,
    /// The node's time in Unix milliseconds. The page uses it for tokens and dates instead of the browser's clock.
    now: u64,
}

#[derive(Debug, Serialize)]
struct HubSession {
    name: String,
    /// `HostName=` of the connection string that signed in.
    host: String,
    policy: String,
    rights: String,
}

/// Reports who is signed in. Invalid cookies are ignored.
pub(super) fn describe(dashboard: &Dashboard, request: &HttpRequest) -> Answer {
    let session = |scope| match Session::of(dashboard, request, scope) {
        Some(Err(error)) if error.code().status().is_server_error() => Err(error),
        session => Ok(session.and_then(Result::ok)),
    };
    let hub = session(Scope::Hub)?;
    let cluster = session(Scope::Cluster)?;
    let node = &dashboard.node;
    let is_operator = cluster.as_ref().or(hub.as_ref()).is_some_and(|session| {
        let token = session.authorization();
        node.authorize_operator(Some(&token), &["admin"], Permissions::ALL)
            .is_ok()
    });
    respond::document(&SessionDocument {
        hub: hub.map(|session| HubSession {
            name: session.edge.hub().to_string(),
            host: session.host.to_string(),
            rights: session.principal.permissions.to_string(),
            policy: session.principal.policy,
        }),
        is_operator,
        now: node.now().as_millis(),
    })
}

/// Trades the sign-in token in `Authorization` for a cookie.
pub(super) fn begin(dashboard: &Dashboard, request: &HttpRequest) -> Answer {
    audit::check_room()?;
    let record = Record::begin_action(request, "sign in to dashboard", "");
    let answer = issue_cookie(dashboard, request);
    record.answered(&answer);
    answer
}

fn issue_cookie(dashboard: &Dashboard, request: &HttpRequest) -> Answer {
    let token = request.headers().get(header::AUTHORIZATION);
    let token = token.and_then(|token| token.to_str().ok());
    let token =
        token.ok_or_else(|| ApiError::missing("signing in needs a token in Authorization"))?;
    let session = Session::begin(dashboard, request, token)?;
    Record::set_caller(request, Some(&session.principal), "");
    if session.scope == Scope::Hub {
        super::api::attribute_to_hub(request, &session);
    }
    let cookie = (header::SET_COOKIE, session.cookie(dashboard));
    Ok(HttpResponse::NoContent().insert_header(cookie).finish())
}

/// Removes both cookies from the browser.
pub(super) fn end(dashboard: &Dashboard) -> HttpResponse {
    let mut response = HttpResponse::NoContent();
    for scope in [Scope::Hub, Scope::Cluster] {
        let removal = scope.cookie(dashboard, "", Duration::ZERO);
        response.append_header((header::SET_COOKIE, removal));
    }
    response.finish()
}
