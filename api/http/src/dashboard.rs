//! The dashboard's listener: the page, its sessions, and the hub's routes for a browser.
//!
//! ```text
//! request ─ gate ─┬─ /, /ui/app.js, …   assets
//!   same origin?  ├─ /ui/session        exchanges a signed token for a cookie
//!                 ├─ /ui/oidc/…         signs in at an identity provider and sets a cookie
//!                 └─ /ui/api/…          offered route? ─ cookie to caller ─ dispatch, without keys
//! ```
//!
//! The dashboard has its own port because the device port requests a client certificate, which makes browsers prompt
//! the user. Only this listener accepts cookies.

mod api;
mod assets;
mod browser;
mod code_flow;
mod config;
mod cookie;
mod limits;
mod offered;
mod session;
mod sign_in;

use std::sync::Arc;

use actix_web::body::BoxBody;
use actix_web::dev::{ServiceRequest, ServiceResponse};
use actix_web::http::{ConnectionType, Method, StatusCode};
use actix_web::middleware::{Next, from_fn};
use actix_web::{HttpRequest, web};
use roost_edge::{Edge, FileBudget};
use rustls::ServerConfig;
use tokio_util::sync::CancellationToken;

pub use config::DashboardConfig;

use crate::dispatch::dispatch;
use crate::error::ApiError;
use crate::observe::RouteLabel;
use crate::respond::HandlerResult;
use crate::server::{ListenerSettings, launch};
use crate::state::Shared;
use crate::{HttpConfig, HttpState, ServerHandle, StartError};

/// The state of the listener.
#[derive(Debug)]
struct Dashboard {
    node: Edge,
    config: DashboardConfig,
    limits: limits::Limits,
}

/// Starts the dashboard's listener, unless `config` names no address. It serves until `shutdown` fires.
///
/// The listener presents the certificates of `tls`, requests no client certificate, and takes its timeouts from
/// `https`.
///
/// Errors: [`StartError`], before anything is served.
pub fn serve_dashboard(
    config: &DashboardConfig,
    https: &HttpConfig,
    tls: &Arc<ServerConfig>,
    state: HttpState,
    shutdown: CancellationToken,
) -> Result<Option<ServerHandle>, StartError> {
    if config.is_off() {
        return Ok(None);
    }
    let dashboard = Arc::new(Dashboard {
        node: state.edge.clone(),
        config: config.clone(),
        limits: limits::Limits::new(),
    });
    let shared = web::Data::new(Shared::new(state, https, shutdown.clone()));
    let without_client_certificates = || {
        let builder = ServerConfig::builder_with_provider(Arc::clone(tls.crypto_provider()))
            .with_safe_default_protocol_versions()
            .expect("the HTTPS listener uses the same provider")
            .with_no_client_auth();
        Arc::new(builder.with_cert_resolver(Arc::clone(&tls.cert_resolver)))
    };
    let settings = ListenerSettings {
        name: "dashboard",
        listen: config.listen.clone(),
        tls: config.tls.then(without_client_certificates),
        edge: None,
        config: HttpConfig {
            workers: 1,
            max_connections: limits::MAX_CONNECTIONS,
            proxies: if config.proxy_protocol {
                dashboard.node.proxies().clone()
            } else {
                Default::default()
            },
            ..https.clone()
        },
        files: FileBudget::default(),
        shutdown,
    };
    let handle = launch(settings, move |service| {
        let dashboard = Arc::clone(&dashboard);
        let gate = from_fn(move |request: ServiceRequest, next: Next<BoxBody>| {
            gate(Arc::clone(&dashboard), request, next)
        });
        let all = web::scope("").default_service(web::to(dispatch));
        service.app_data(shared.clone()).service(all.wrap(gate));
    });
    handle.map(Some)
}

/// Serves the dashboard's own paths, and forwards to `next` only the requests that [`api::forward`] admits.
async fn gate(
    dashboard: Arc<Dashboard>,
    request: ServiceRequest,
    next: Next<BoxBody>,
) -> Result<ServiceResponse, actix_web::Error> {
    let mut response = match browser::check_origin(request.method(), request.headers()) {
        Err(error) => respond(request, Err(error)),
        Ok(()) if api::is_api_path(request.path()) => {
            api::forward(&dashboard, request, next).await?
        }
        Ok(()) if request.path().starts_with(code_flow::PREFIX) => {
            let outcome = code_flow::serve(&dashboard, request.request()).await;
            respond(request, outcome)
        }
        Ok(()) => {
            let outcome = serve_page_or_session(&dashboard, request.request());
            respond(request, outcome)
        }
    };
    if response.status() == StatusCode::TOO_MANY_REQUESTS {
        // A refused request must not keep one of the listener's connections.
        let head = response.response_mut().head_mut();
        head.set_connection_type(ConnectionType::Close);
    }
    browser::add_security_headers(response.headers_mut());
    Ok(response)
}

fn serve_page_or_session(dashboard: &Dashboard, request: &HttpRequest) -> HandlerResult {
    if request.path() != sign_in::PATH {
        RouteLabel::set(request, "/ui");
        return assets::serve(request);
    }
    RouteLabel::set(request, sign_in::PATH);
    match *request.method() {
        Method::GET => sign_in::session_status(dashboard, request),
        Method::POST => sign_in::begin(dashboard, request),
        Method::DELETE => Ok(sign_in::end(dashboard)),
        _ => Err(ApiError::method_not_allowed("GET, POST, DELETE".to_owned())),
    }
}

fn respond(request: ServiceRequest, outcome: HandlerResult) -> ServiceResponse {
    match outcome {
        Ok(response) => request.into_response(response),
        Err(error) => request.error_response(error),
    }
}
