//! `GET /readyz` and `GET /primaryz` on the HTTPS listener, with which commands and load balancers choose a node. They
//! need no credentials, so they give no reasons.

use actix_web::{HttpRequest, HttpResponse, web};
use roost_cluster::Cluster;

use crate::error::ApiError;
use crate::observe::{ExpectedErrorStatus, RouteLabel};
use crate::query::Query;
use crate::respond::HandlerResult;
use crate::state::Shared;

pub(crate) const PATH: &str = "/readyz";
pub(crate) const PRIMARY_PATH: &str = "/primaryz";

/// Responds with 200 if the node is ready, and otherwise with 503.
pub(crate) async fn respond(request: HttpRequest, shared: web::Data<Shared>) -> HttpResponse {
    RouteLabel::set(&request, PATH);
    empty_response(is_ready(&shared))
}

/// Responds with 200 if the node is ready and its site is the primary, and otherwise with 503.
pub(crate) async fn respond_primary(
    request: HttpRequest,
    shared: web::Data<Shared>,
) -> HandlerResult {
    RouteLabel::set(&request, PRIMARY_PATH);
    let cluster = shared.state.edge.cluster_hub().cluster();
    let is_primary = not_primary_reasons(&request, Some(cluster))?.is_empty();
    Ok(empty_response(is_primary && is_ready(&shared)))
}

/// Returns why this site is not the primary of the hub in the parameter `hub`, or without it of all its hubs. `Host` is
/// ignored, because a node's address names the first hub, which may be another one at each site.
///
/// Errors: ArgumentInvalid for any other parameter.
pub(crate) fn not_primary_reasons(
    request: &HttpRequest,
    cluster: Option<&Cluster>,
) -> Result<Vec<String>, ApiError> {
    let meta = cluster.map(Cluster::meta_state).unwrap_or_default();
    let query = Query::parse(request.query_string())?;
    query.only(&["hub"])?;
    let hubs = match query.get("hub")? {
        Some(name) => Vec::from_iter(meta.hub_named(name)),
        None => Vec::from_iter(meta.hubs.keys().copied()),
    };
    if hubs.is_empty() {
        return Ok(vec!["this node does not know the hub".to_owned()]);
    }
    let reasons = hubs.into_iter().filter_map(|hub| {
        let name = meta.hub_name(hub)?;
        let role = meta.site_role(hub);
        if role.is_primary() {
            return cluster?.hub(hub)?.why_site_waits();
        }
        Some(format!("this site's role for {name} is {}", role.name()))
    });
    Ok(reasons.collect())
}

fn is_ready(shared: &Shared) -> bool {
    let cluster = shared.state.edge.cluster_hub().cluster();
    !shared.shutdown.is_cancelled() && cluster.readiness().is_ready()
}

fn empty_response(passes: bool) -> HttpResponse {
    if passes {
        return HttpResponse::Ok().finish();
    }
    let mut response = HttpResponse::ServiceUnavailable().finish();
    response.extensions_mut().insert(ExpectedErrorStatus);
    response
}
