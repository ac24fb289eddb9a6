//! `/admin/hubs/{name}/standby`: the operator checks a hub's pair of sites, and fails over.

use futures::future::{BoxFuture, join_all};
use roost_admin::standby::{PeerChange, Promotion, StandbyStatus};
use roost_edge::Edge;
use roost_service::prelude::*;

use super::hubs::select_hub_from_path;
use crate::audit::Record;
use crate::call::Call;
use crate::respond::{self, HandlerResult};
use crate::route::standby::{check_ca, site_warnings, to_api_error};

/// Reports this site's role, the standby's lag, and what would hinder a failover. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/admin/hubs/{name}/standby", operation_id = "getStandby",
    params(("endpoints" = Option<bool>, Query, description = "Also check that this site can reach the routing endpoints")),
    responses((status = 200, body = StandbyStatus), (status = 404), (status = 409), (status = 503))))]
pub(crate) async fn get(mut call: Call) -> HandlerResult {
    select_hub_from_path(&mut call)?;
    let checks_endpoints = call.query.flag("endpoints")?;
    let hub = call.hub().clone();
    let read = Box::pin(async move { hub.standby_status(checks_endpoints).await });
    let mut status = call.on_cluster(|_| read).await?.map_err(to_api_error)?;
    if !call.edge().is_primary() {
        let linked = roost_provisioning::linked_standbys(call.edge());
        let checks = join_all(linked.into_iter().map(linked_standby_warning));
        let warnings = call.on_cluster(|_| checks).await?;
        status.warnings.extend(warnings.into_iter().flatten());
    }
    respond_with_status(&call, status)
}

/// Makes this site the hub's primary. Roost extension.
///
/// Waits up to 10 seconds for the failover: repeat the request until `role` is `primary`. Without `force`, the sites
/// swap their roles and nothing is lost. The standby first has up to 30 seconds to catch up; if it does not, or the
/// status has an obstacle, the request is refused with 409 and the primary goes on serving.
#[cfg_attr(test, utoipa::path(post, path = "/admin/hubs/{name}/standby/promote", operation_id = "promoteSite",
    request_body = Promotion,
    responses((status = 200, body = StandbyStatus), (status = 404), (status = 409), (status = 503))))]
pub(crate) async fn promote(mut call: Call) -> HandlerResult {
    select_hub_from_path(&mut call)?;
    let promotion: Promotion = call.json().await?;
    let is_forced = promotion.force;
    Record::set_details(&call.request, &format!("force={is_forced}"));
    let hub = call.hub().clone();
    let promote = Box::pin(async move { hub.promote_site(is_forced).await });
    let status = call.on_cluster(|_| promote).await?.map_err(to_api_error)?;
    respond_with_status(&call, status)
}

/// Changes how this site reaches the other one, and allows it to dial and follow that site. Roost extension.
#[cfg_attr(test, utoipa::path(patch, path = "/admin/hubs/{name}/standby", operation_id = "changePeerSite",
    request_body = PeerChange,
    responses((status = 204), (status = 404), (status = 409), (status = 503))))]
pub(crate) async fn patch(mut call: Call) -> HandlerResult {
    select_hub_from_path(&mut call)?;
    let change: PeerChange = call.json().await?;
    Record::set_details(&call.request, &audit_details(&change));
    check_ca(change.ca_certificate.as_deref())?;
    let hub = call.hub().clone();
    let change = Box::pin(async move { hub.change_peer(change).await });
    call.on_cluster(|_| change).await?.map_err(to_api_error)?;
    respond::no_content()
}

/// Makes the primary forget its standby, and deletes the standby's slot and policy. Roost extension.
///
/// The standby's cluster keeps its copy. Refused with 409 at a site that is not the primary.
#[cfg_attr(test, utoipa::path(delete, path = "/admin/hubs/{name}/standby", operation_id = "removeStandby",
    responses((status = 204), (status = 404), (status = 409), (status = 503))))]
pub(crate) async fn delete(mut call: Call) -> HandlerResult {
    select_hub_from_path(&mut call)?;
    let hub = call.hub().clone();
    let remove = Box::pin(async move { hub.remove_standby().await });
    call.on_cluster(|_| remove).await?.map_err(to_api_error)?;
    respond::no_content()
}

/// Returns a warning if a linked hub could not follow its linking hub to this site.
fn linked_standby_warning(linked: Edge) -> BoxFuture<'static, Option<String>> {
    Box::pin(async move {
        let status = linked.client().standby_status(false).await;
        if status.is_ok_and(|status| status.obstacles.is_empty()) {
            return None;
        }
        let name = linked.hub();
        Some(format!(
            "the linked hub {name} cannot fail over to this site: see `roost standby status {name}`"
        ))
    })
}

fn respond_with_status(call: &Call, mut status: StandbyStatus) -> HandlerResult {
    status.warnings.extend(site_warnings(call.edge()));
    respond::document(&status)
}

fn audit_details(change: &PeerChange) -> String {
    let addresses = change.addresses.as_ref().map(|list| list.join(","));
    let ca = match change.ca_certificate.as_deref() {
        None => "unchanged",
        Some("") => "system",
        Some(_) => "replaced",
    };
    let addresses = addresses.as_deref().unwrap_or("unchanged");
    format!("addresses={addresses}; ca={ca}")
}
