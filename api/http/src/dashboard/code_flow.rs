//! Sign-in at an OpenID Connect provider: the authorization code flow with PKCE (RFC 7636).
//!
//! ```text
//! /ui/oidc/HUB/ISSUER ─► provider ─► /ui/oidc/HUB/ISSUER/callback ─► /
//!   sets the flow's cookie             checks `state`, redeems the code, sets the session's cookie
//! ```
//!
//! The flow's secrets are in a signed cookie, so any node can finish it. Each issuer has its own redirect URI.
//! Otherwise one hub's provider could redirect the browser to another hub's provider, and then receive that provider's
//! authorization code (RFC 9700, section 4.4).

use std::time::Duration;

use actix_web::http::{Method, header};
use actix_web::{HttpRequest, HttpResponse, HttpResponseBuilder};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use ring::digest::{SHA256, digest};
use roost_edge::Edge;
use roost_model::{SymmetricKey, Timestamp};
use serde::{Deserialize, Serialize};

use super::cookie::{self, Cookie};
use super::session::{self, Session, refusal};
use super::{Dashboard, DashboardConfig};
use crate::audit::{self, Record};
use crate::credentials::new_key;
use crate::error::{ApiError, Code};
use crate::observe::RouteLabel;
use crate::query::Query;
use crate::respond::HandlerResult;

pub(super) const PREFIX: &str = "/ui/oidc/";

/// How long the user may take to sign in at the provider.
const FLOW_LIFETIME: Duration = Duration::from_secs(15 * 60);
const PROBLEM_LIFETIME: Duration = Duration::from_secs(60);
/// The length limit of a sign-in error message, so that it fits in a cookie once encoded.
const MAX_PROBLEM_CHARS: usize = 320;

/// The content of [`Cookie::Flow`].
#[derive(Serialize, Deserialize)]
struct Flow {
    state: String,
    nonce: String,
    verifier: String,
    redirect_uri: String,
    /// In Unix milliseconds.
    expires_at: u64,
}

/// An issuer with which people can sign in.
pub(super) struct Client {
    pub(super) issuer: String,
    client_id: String,
    scope: String,
    authorization_endpoint: String,
    cookie_key: SymmetricKey,
}

impl Client {
    /// Returns the hub's issuers that have a client id and an authorization endpoint.
    pub(super) fn all(edge: &Edge) -> Vec<Client> {
        let directory = edge.client().user_directory();
        let clients = directory.issuers.iter().filter_map(|(name, issuer)| {
            Some(Client {
                issuer: name.clone(),
                client_id: issuer.settings.client_id.clone()?,
                scope: issuer.settings.scope.clone(),
                authorization_endpoint: issuer.provider.authorization_endpoint.clone()?,
                cookie_key: issuer.cookie_key(&edge.hub()),
            })
        });
        clients.collect()
    }

    fn for_issuer(edge: &Edge, issuer: &str) -> Result<Client, ApiError> {
        let client = Client::all(edge)
            .into_iter()
            .find(|client| client.issuer == issuer);
        client.ok_or_else(|| {
            ApiError::new(
                Code::NOT_FOUND,
                "the issuer does not exist or has no client id",
            )
        })
    }

    /// Returns the URL at which a browser starts the flow.
    pub(super) fn start_url(
        &self,
        config: &DashboardConfig,
        request: &HttpRequest,
        edge: &Edge,
    ) -> String {
        let origin = config.public_url.clone().unwrap_or_else(|| {
            // A forged `Host` is harmless, because the provider accepts only registered redirect URIs.
            let host = request.headers().get(header::HOST);
            let host = host.and_then(|host| host.to_str().ok()).unwrap_or_default();
            let scheme = if config.tls { "https" } else { "http" };
            format!("{scheme}://{host}")
        });
        format!("{origin}{PREFIX}{}/{}", edge.hub(), self.issuer)
    }

    fn authorization_url(&self, flow: &Flow) -> String {
        let mut url = self.authorization_endpoint.clone();
        let challenge = code_challenge(&flow.verifier);
        for (name, value) in [
            ("response_type", "code"),
            ("client_id", self.client_id.as_str()),
            ("scope", self.scope.as_str()),
            ("redirect_uri", flow.redirect_uri.as_str()),
            ("state", flow.state.as_str()),
            ("nonce", flow.nonce.as_str()),
            ("code_challenge", challenge.as_str()),
            ("code_challenge_method", "S256"),
        ] {
            let separator = if url.contains('?') { "&" } else { "?" };
            url.extend([separator, name, "="]);
            url.extend(utf8_percent_encode(value, NON_ALPHANUMERIC));
        }
        url
    }
}

/// Serves a path below [`PREFIX`]. A failed sign-in leads back to the page, which shows the cause.
pub(super) async fn serve(dashboard: &Dashboard, request: &HttpRequest) -> HandlerResult {
    RouteLabel::set(request, "/ui/oidc");
    if request.method() != Method::GET {
        return Err(ApiError::method_not_allowed("GET".to_owned()));
    }
    let path = request.path().strip_prefix(PREFIX).unwrap_or_default();
    let (hub, rest) = path.split_once('/').unwrap_or((path, ""));
    let edge = session::check_address(request, &dashboard.node.named(hub)?)?;
    let outcome = if let Some(issuer) = rest.strip_suffix("/callback") {
        audit::check_capacity()?;
        let record = Record::begin_action(request, session::SIGN_IN_ACTION, "");
        session::attribute_to_hub(request, &edge);
        let outcome = finish(dashboard, request, &edge, issuer).await;
        record.complete(&outcome);
        outcome
    } else {
        start(&dashboard.config, request, &edge, rest)
    };
    Ok(outcome.unwrap_or_else(|error| {
        let text: String = error.text().chars().take(MAX_PROBLEM_CHARS).collect();
        let text = utf8_percent_encode(&text, NON_ALPHANUMERIC).to_string();
        let problem = Cookie::Problem.set(&dashboard.config, &text, PROBLEM_LIFETIME);
        redirect_to_page(&edge).append_header(problem).finish()
    }))
}

fn start(
    config: &DashboardConfig,
    request: &HttpRequest,
    edge: &Edge,
    issuer: &str,
) -> HandlerResult {
    let client = Client::for_issuer(edge, issuer)?;
    let random = || new_key().map(|key| URL_SAFE_NO_PAD.encode(key.bytes()));
    let flow = Flow {
        state: random()?,
        nonce: random()?,
        verifier: random()?,
        redirect_uri: format!("{}/callback", client.start_url(config, request, edge)),
        expires_at: edge.now().saturating_add(FLOW_LIFETIME).as_millis(),
    };
    let value = Cookie::Flow.sign(&flow, &client.cookie_key)?;
    let mut url = client.authorization_url(&flow);
    // Without `prompt=login`, a provider at which the user is still logged in signs in the same account again.
    if request.query_string() == "prompt=login" {
        url.push_str("&prompt=login");
    }
    Ok(HttpResponse::SeeOther()
        .insert_header((header::LOCATION, url))
        .append_header(Cookie::Flow.set(config, &value, FLOW_LIFETIME))
        .finish())
}

async fn finish(
    dashboard: &Dashboard,
    request: &HttpRequest,
    edge: &Edge,
    issuer: &str,
) -> HandlerResult {
    let client = Client::for_issuer(edge, issuer)?;
    let query = Query::parse(&request.query_string().replace('+', "%20"))?;
    let state = query.get("state")?;
    let flow = Cookie::Flow
        .get(&dashboard.config, request)
        .filter(|value| Cookie::Flow.verify(value, &client.cookie_key))
        .and_then(cookie::decode_unverified::<Flow>)
        .filter(|flow| {
            state == Some(flow.state.as_str()) && edge.now() < Timestamp(flow.expires_at)
        })
        .ok_or_else(|| {
            refusal("this sign-in has expired, or was not started in this browser: try again")
        })?;
    if let Some(error) = query.get("error")? {
        let reason = query.get("error_description")?.unwrap_or(error);
        let reason: String = reason.chars().take(MAX_PROBLEM_CHARS).collect();
        return Err(refusal(&format!(
            "the provider refused the sign-in: {reason}"
        )));
    }
    let code = query.get("code")?;
    let code = code.ok_or_else(|| ApiError::missing("the provider sent no code"))?;
    let _permit = dashboard.limits.admit_code_exchange(edge.unit().id())?;
    let user = edge.redeem_code(
        issuer,
        code,
        &flow.redirect_uri,
        &flow.verifier,
        &flow.nonce,
    );
    let user = Box::pin(user).await?;
    let session = Session::begin_for_user(dashboard, edge, user, client.cookie_key)?;
    Ok(redirect_to_page(edge)
        .append_header(session.issue_cookie(dashboard, request)?)
        .append_header(Cookie::Flow.remove(&dashboard.config))
        .finish())
}

fn redirect_to_page(edge: &Edge) -> HttpResponseBuilder {
    let mut response = HttpResponse::SeeOther();
    response.insert_header((header::LOCATION, format!("/?hub={}", edge.hub())));
    response
}

fn code_challenge(verifier: &str) -> String {
    URL_SAFE_NO_PAD.encode(digest(&SHA256, verifier.as_bytes()))
}
