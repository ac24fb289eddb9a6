//! The plain HTTP listener for monitoring: metrics, liveness and readiness. It asks for no credentials,
//! so it belongs on an address that only the operator reaches.

use std::fmt;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use actix_web::http::{StatusCode, header};
use actix_web::{HttpRequest, HttpResponse, web};
use roost_cluster::Cluster;
use roost_edge::FileBudget;
use serde::Serialize;
use tokio_util::sync::CancellationToken;

use crate::error::{ApiError, Code};
use crate::observe::RouteLabel;
use crate::respond::{self, HandlerResult};
use crate::server::{ListenerSettings, ServerHandle, StartError, launch};
use crate::{HttpConfig, observe, readiness};

/// The default connection limit.
const MAX_CONNECTIONS: usize = 256;
/// The keep-alive timeout if the connection limit is below the default. It is short, so that idle connections cannot
/// lock out a health check.
const SHORT_KEEP_ALIVE: Duration = Duration::from_secs(2);

/// The sources of the probes' responses.
#[derive(Clone)]
pub struct Probes {
    /// Renders the metrics in the text format of Prometheus.
    pub metrics: Arc<dyn Fn() -> String + Send + Sync>,
    /// Returns the reasons why the node should get no traffic. The list is empty if the node is ready.
    pub not_ready: Arc<dyn Fn() -> Vec<String> + Send + Sync>,
}

impl fmt::Debug for Probes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Probes").finish_non_exhaustive()
    }
}

#[derive(Debug, Serialize)]
struct Readiness {
    ready: bool,
    reasons: Vec<String>,
}

/// Starts the plain listener with `/metrics`, `/healthz` (200 while the process lives) and
/// `/readyz` (200, or 503 with the reasons). It can start before the hub does: `/primaryz` fails until `cluster` is
/// set. At most `max_connections` are open at a time; additional ones wait to be accepted.
///
/// Errors: [`StartError`], before anything is served.
pub fn serve_probes(
    address: SocketAddr,
    probes: Probes,
    cluster: Arc<OnceLock<Cluster>>,
    max_connections: usize,
    shutdown: CancellationToken,
) -> Result<ServerHandle, StartError> {
    let defaults = HttpConfig::default();
    let keep_alive = if max_connections < MAX_CONNECTIONS {
        SHORT_KEEP_ALIVE
    } else {
        defaults.keep_alive
    };
    let settings = ListenerSettings {
        name: "probes",
        listen: vec![address],
        tls: None,
        edge: None,
        config: HttpConfig {
            workers: 1,
            max_connections,
            keep_alive,
            ..defaults
        },
        files: FileBudget::default(),
        shutdown,
    };
    launch(settings, move |service| routes(service, &probes, &cluster))
}

fn routes(service: &mut web::ServiceConfig, probes: &Probes, cluster: &Arc<OnceLock<Cluster>>) {
    service
        .app_data(web::Data::new(probes.clone()))
        .app_data(web::Data::from(Arc::clone(cluster)))
        .route("/metrics", web::get().to(metrics))
        .route("/healthz", web::get().to(healthz))
        .route("/readyz", web::get().to(readyz))
        .route(readiness::PRIMARY_PATH, web::get().to(primaryz))
        .default_service(web::to(unknown));
}

async fn metrics(request: HttpRequest, probes: web::Data<Probes>) -> HttpResponse {
    RouteLabel::set(&request, "/metrics");
    HttpResponse::Ok()
        .insert_header((
            header::CONTENT_TYPE,
            "text/plain; version=0.0.4; charset=utf-8",
        ))
        .body((probes.metrics)())
}

async fn healthz(request: HttpRequest) -> HttpResponse {
    RouteLabel::set(&request, "/healthz");
    HttpResponse::Ok()
        .insert_header((header::CONTENT_TYPE, "text/plain; charset=utf-8"))
        .body("alive\n")
}

async fn readyz(request: HttpRequest, probes: web::Data<Probes>) -> HandlerResult {
    RouteLabel::set(&request, "/readyz");
    readiness_response((probes.not_ready)())
}

async fn primaryz(
    request: HttpRequest,
    probes: web::Data<Probes>,
    cluster: web::Data<OnceLock<Cluster>>,
) -> HandlerResult {
    RouteLabel::set(&request, readiness::PRIMARY_PATH);
    let mut reasons = (probes.not_ready)();
    reasons.extend(readiness::not_primary_reasons(&request, cluster.get())?);
    readiness_response(reasons)
}

fn readiness_response(reasons: Vec<String>) -> HandlerResult {
    let ready = reasons.is_empty();
    let status = if ready {
        StatusCode::OK
    } else {
        StatusCode::SERVICE_UNAVAILABLE
    };
    let mut response = respond::with_status(status, &Readiness { ready, reasons })?;
    response
        .extensions_mut()
        .insert(observe::ExpectedErrorStatus);
    Ok(response)
}

async fn unknown() -> HandlerResult {
    Err(ApiError::new(
        Code::NOT_FOUND,
        "this listener serves only /metrics, /healthz, /readyz and /primaryz",
    ))
}

#[cfg(test)]
mod tests;
