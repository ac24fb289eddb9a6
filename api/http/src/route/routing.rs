//! `/admin/routing`: a hub's endpoints, routes and enrichments as one document.

mod warnings;

use std::sync::Arc;

use actix_web::http::StatusCode;
use roost_model::Precondition;
use roost_model::routing::{HubRouting, Routing};
use roost_service::prelude::*;

use crate::audit::Record;
use crate::call::Call;
use crate::headers::{WARNINGS, if_match};
use crate::offload;
use crate::respond::{self, HandlerResult};

/// Reads the hub's routing. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/admin/routing", operation_id = "getRouting",
    responses((status = 200, body = roost_admin::Routing, headers(("ETag" = String))))))]
pub(crate) async fn get(call: Call) -> HandlerResult {
    routing_response(&call.hub().routing())
}

/// Replaces the hub's routing. Every partition has applied it before the response. Roost extension.
#[cfg_attr(test, utoipa::path(put, path = "/admin/routing", operation_id = "putRouting",
    params(
        ("If-Match" = Option<String>, Header, description = "The ETag of the version to replace"),
        ("dryRun" = Option<bool>, Query,
            description = "Stores nothing. Only checks the document")),
    request_body = roost_admin::Routing,
    responses(
        (status = 200, body = roost_admin::Routing, headers(
            ("ETag" = String),
            ("roost-warnings" = String,
                description = "A percent-encoded JSON array of texts; present if a new or changed route may never \
                    match, or was not checked"))),
        (status = 400, description = "The first error, with its location; nothing was changed"),
        (status = 409), (status = 412), (status = 503))))]
pub(crate) async fn put(mut call: Call) -> HandlerResult {
    let precondition = if_match(call.headers()).unwrap_or(Precondition::None);
    let document: Routing = call.json().await?;
    let hub = call.hub().clone();
    let before = hub.routing();
    if call.query.flag("dryRun")? {
        Record::set_details(&call.request, "dry run");
        let revised =
            offload::always(move || Ok(hub.revise_routing(document, Precondition::None)?));
        return routing_response(&revised.await?);
    }
    let previous = Arc::clone(&before);
    let routes = document.all_routes().filter(|route| route.is_enabled);
    let routes: Vec<_> = routes
        .map(|route| format!("{} to {}", route.name, route.endpoint_names.join(",")))
        .collect();
    Record::set_details(&call.request, &routes.join("; "));
    // Offloaded, because parsing a hundred conditions and certificates is slow.
    let save = async move {
        let saved = hub.set_routing(document, precondition).await?;
        Ok((new_servers(&saved.document, &before.document), saved))
    };
    let (servers, saved) = offload::run_async(usize::MAX, save).await?;
    Record::set_details(&call.request, &[servers, routes].concat().join("; "));
    let mut response = routing_response(&saved)?;
    let hub = call.hub().clone();
    let check =
        async move { Ok(warnings::header(&hub, &saved.document, &previous.document).await) };
    if let Some(value) = offload::always_async(check).await? {
        response.headers_mut().insert(WARNINGS, value);
    }
    Ok(response)
}

/// Returns audit details with the servers of new endpoints, and of those whose servers have changed.
fn new_servers(document: &Routing, before: &Routing) -> Vec<String> {
    let all = document.endpoints.all().filter_map(|(_, endpoint)| {
        let before = before
            .endpoints
            .get(&endpoint.name)
            .map(|(_, old)| old.servers());
        let servers = endpoint.servers();
        let is_new = !servers.is_empty() && before.as_ref() != Some(&servers);
        is_new.then(|| format!("{} at {}", endpoint.name, Vec::from_iter(servers).join(",")))
    });
    all.collect()
}

fn routing_response(routing: &HubRouting) -> HandlerResult {
    respond::tagged(StatusCode::OK, &routing.etag.to_string(), &routing.document)
}
