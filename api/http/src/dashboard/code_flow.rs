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
use roost_edge::{Edge, Refusal};
use roost_model::oidc::code_challenge;
use roost_model::{ErrorCode, SymmetricKey, Timestamp};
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
/// The length limit of a provider's error message.
const MAX_REASON_CHARS: usize = 320;
/// How many sign-ins a browser may have in progress. One more replaces the oldest.
const MAX_FLOWS: u8 = 8;
/// Keycloak's description of a login page that has timed out. It expects the client to start again.
const LOGIN_PAGE_EXPIRED: &str = "authentication_expired";
/// The errors with which a provider may refuse the parameter `audience`, which is not standardized.
const AUDIENCE_ERRORS: [&str; 3] = ["invalid_request", "invalid_target", "invalid_audience"];
/// A provider that takes `audience` for the id of another client, and then refuses the code.
const GOOGLE: &str = "https://accounts.google.com";

/// The content of [`Cookie::Flow`].
#[derive(Serialize, Deserialize)]
struct Flow {
    state: String,
    nonce: String,
    verifier: String,
    redirect_uri: String,
    /// In Unix milliseconds.
    expires_at: u64,
    #[serde(default)]
    attempt: Attempt,
}

/// How a sign-in is requested. Each cause of a restart sets its own flag, which prevents a loop.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
struct Attempt {
    /// Whether the provider must ask for an account, even if the user is still logged in there.
    prompts_login: bool,
    follows_expiry: bool,
    omits_audience: bool,
}

/// An issuer with which people can sign in.
pub(super) struct Client {
    pub(super) issuer: String,
    client_id: String,
    scope: String,
    audience: Option<String>,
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
                scope: without_offline_access(&issuer.settings.scope),
                audience: (issuer.settings.url != GOOGLE).then(|| issuer.settings.audience.clone()),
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
        let audience = self.audience.as_deref().map(|value| ("audience", value));
        let audience = audience.filter(|_| !flow.attempt.omits_audience);
        let prompt = flow.attempt.prompts_login.then_some(("prompt", "login"));
        let required = [
            ("response_type", "code"),
            ("client_id", self.client_id.as_str()),
            ("scope", self.scope.as_str()),
            ("redirect_uri", flow.redirect_uri.as_str()),
            ("state", flow.state.as_str()),
            ("nonce", flow.nonce.as_str()),
            ("code_challenge", challenge.as_str()),
            ("code_challenge_method", "S256"),
        ];
        for (name, value) in required.into_iter().chain(audience).chain(prompt) {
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
    let config = &dashboard.config;
    let outcome = match rest.strip_suffix("/callback") {
        Some(issuer) => callback(dashboard, request, &edge, issuer).await,
        None => {
            let attempt = Attempt {
                prompts_login: request.query_string() == "prompt=login",
                ..Attempt::default()
            };
            let cookie = free_cookie(config, request);
            start(config, request, &edge, rest, cookie, attempt)
        }
    };
    Ok(outcome.unwrap_or_else(|error| {
        let problem = Cookie::Problem.set(config, &encode_problem(error.text()), PROBLEM_LIFETIME);
        redirect_to_page(&edge).append_header(problem).finish()
    }))
}

/// Returns a flow's cookie that the browser does not have, or else its oldest.
fn free_cookie(config: &DashboardConfig, request: &HttpRequest) -> Cookie {
    let oldest = (0..MAX_FLOWS).map(Cookie::Flow).min_by_key(|cookie| {
        let value = cookie.get(config, request);
        let flow = value.and_then(cookie::decode_unverified::<Flow>);
        flow.map(|flow| flow.expires_at)
    });
    oldest.unwrap_or(Cookie::Flow(0))
}

fn start(
    config: &DashboardConfig,
    request: &HttpRequest,
    edge: &Edge,
    issuer: &str,
    cookie: Cookie,
    attempt: Attempt,
) -> HandlerResult {
    let client = Client::for_issuer(edge, issuer)?;
    let random = || new_key().map(|key| URL_SAFE_NO_PAD.encode(key.bytes()));
    let flow = Flow {
        state: random()?,
        nonce: random()?,
        verifier: random()?,
        redirect_uri: format!("{}/callback", client.start_url(config, request, edge)),
        expires_at: edge.now().saturating_add(FLOW_LIFETIME).as_millis(),
        attempt,
    };
    let value = cookie.sign(&flow, &client.cookie_key)?;
    Ok(HttpResponse::SeeOther()
        .insert_header((header::LOCATION, client.authorization_url(&flow)))
        .append_header(cookie.set(config, &value, FLOW_LIFETIME))
        .finish())
}

/// The provider's answer to a sign-in that this browser has started.
struct Callback {
    client: Client,
    query: Query,
    cookie: Cookie,
    flow: Flow,
}

impl Callback {
    fn parse(
        config: &DashboardConfig,
        request: &HttpRequest,
        edge: &Edge,
        issuer: &str,
    ) -> Result<Callback, ApiError> {
        let client = Client::for_issuer(edge, issuer)?;
        let query = Query::parse(&request.query_string().replace('+', "%20"))?;
        let state = query.get("state")?;
        let found = (0..MAX_FLOWS).map(Cookie::Flow).find_map(|cookie| {
            let flow = cookie
                .get(config, request)
                .filter(|value| cookie.verify(value, &client.cookie_key))
                .and_then(cookie::decode_unverified::<Flow>)?;
            (state == Some(flow.state.as_str()) && edge.now() < Timestamp(flow.expires_at))
                .then_some((cookie, flow))
        });
        let (cookie, flow) = found.ok_or_else(|| {
            refusal("this sign-in has expired, or was not started in this browser: try again")
        })?;
        Ok(Callback {
            client,
            query,
            cookie,
            flow,
        })
    }

    /// Returns how to request the sign-in again, if that can overcome the provider's error.
    fn next_attempt(&self) -> Option<Attempt> {
        let error = self.query.get("error").ok()??;
        let mut attempt = self.flow.attempt;
        let flag = if self.query.get("error_description").ok()? == Some(LOGIN_PAGE_EXPIRED) {
            &mut attempt.follows_expiry
        } else if AUDIENCE_ERRORS.contains(&error) {
            &mut attempt.omits_audience
        } else {
            return None;
        };
        let was_tried = std::mem::replace(flag, true);
        (!was_tried).then_some(attempt)
    }

    fn code(&self) -> Result<&str, ApiError> {
        let Some(error) = self.query.get("error")? else {
            let code = self.query.get("code")?;
            return code.ok_or_else(|| ApiError::missing("the provider sent no code"));
        };
        let reason = self.query.get("error_description")?.unwrap_or(error);
        if reason == LOGIN_PAGE_EXPIRED {
            return Err(refusal("the provider's login page has expired: try again"));
        }
        let advice = match error {
            "invalid_scope" => " (the hub's owner must correct the issuer's --scope)",
            _ => "",
        };
        Err(refusal(&format!(
            "the provider refused the sign-in: {reason:.MAX_REASON_CHARS$}{advice}"
        )))
    }
}

async fn callback(
    dashboard: &Dashboard,
    request: &HttpRequest,
    edge: &Edge,
    issuer: &str,
) -> HandlerResult {
    let config = &dashboard.config;
    let callback = Callback::parse(config, request, edge, issuer);
    if let Ok(callback) = &callback
        && let Some(attempt) = callback.next_attempt()
    {
        return start(config, request, edge, issuer, callback.cookie, attempt);
    }
    audit::check_capacity()?;
    let record = Record::begin_action(request, session::SIGN_IN_ACTION, "");
    session::attribute_to_hub(request, edge);
    let outcome = match callback {
        Ok(callback) => finish(dashboard, request, edge, callback).await,
        Err(error) => Err(error),
    };
    record.complete(&outcome);
    outcome
}

async fn finish(
    dashboard: &Dashboard,
    request: &HttpRequest,
    edge: &Edge,
    callback: Callback,
) -> HandlerResult {
    let code = callback.code()?;
    let Callback { client, flow, .. } = &callback;
    let _permit = dashboard
        .limits
        .admit_code_exchange(edge.cluster_hub().id())?;
    let sign_in = edge.finish_sign_in(
        &client.issuer,
        code,
        &flow.redirect_uri,
        &flow.verifier,
        &flow.nonce,
    );
    let sign_in = sign_in.await.map_err(reveal_cause)?;
    let session = Session::begin_for_user(dashboard, edge, sign_in, client.cookie_key.clone())?;
    Ok(redirect_to_page(edge)
        .append_header(session.issue_cookie(dashboard, request)?)
        .append_header(callback.cookie.remove(&dashboard.config))
        .finish())
}

/// Shows why a code could not be exchanged. Unlike a caller of the API, the browser has not chosen the tokens.
fn reveal_cause(error: Refusal) -> ApiError {
    if error.code() == ErrorCode::IotHubUnauthorized {
        refusal(&format!("the hub could not finish the sign-in: {error}"))
    } else {
        error.into()
    }
}

/// Removes the scope of refresh tokens. The dashboard uses none, and a provider may refuse it to some users.
fn without_offline_access(scope: &str) -> String {
    let scopes = scope.split(' ').filter(|scope| *scope != "offline_access");
    Vec::from_iter(scopes).join(" ")
}

/// Percent-encodes as much of an error message as fits in a cookie.
fn encode_problem(text: &str) -> String {
    let mut encoded = String::new();
    for character in text.split_inclusive(|_| true) {
        let next = utf8_percent_encode(character, NON_ALPHANUMERIC).to_string();
        if encoded.len() + next.len() > cookie::MAX_VALUE_BYTES {
            break;
        }
        encoded.push_str(&next);
    }
    encoded
}

fn redirect_to_page(edge: &Edge) -> HttpResponseBuilder {
    let mut response = HttpResponse::SeeOther();
    response.insert_header((header::LOCATION, format!("/?hub={}", edge.hub())));
    response
}
