//! Floating IPs: the operator lists, adds, removes and moves them.

use std::net::IpAddr;

use roost_admin::AddressMove;
#[cfg(test)]
use roost_admin::AddressStatus;
use roost_model::NodeId;

use super::hubs::select_hub_from_path;
use crate::audit::Record;
use crate::call::Call;
use crate::error::ApiError;
use crate::respond::{self, HandlerResult};

/// Lists the floating IPs of all hubs. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/admin/addresses", operation_id = "listAddresses",
    responses((status = 200, body = Vec<AddressStatus>), (status = 503))))]
pub(crate) async fn list(call: Call) -> HandlerResult {
    let addresses = call.on_cluster(|cluster| async move { cluster.addresses().await });
    respond::document(&addresses.await?)
}

/// Adds a floating IP to a hub; returns all addresses once a node holds it. Roost extension.
///
/// Refused with 409 if none of the hub's nodes may hold it, or another machine or hub has it.
#[cfg_attr(test, utoipa::path(put, path = "/admin/hubs/{name}/addresses/{ip}", operation_id = "addAddress",
    responses((status = 200, body = Vec<AddressStatus>), (status = 404), (status = 409), (status = 503))))]
pub(crate) async fn add(mut call: Call) -> HandlerResult {
    let hub_id = select_hub_from_path(&mut call)?;
    let ip = address_from_path(&call)?;
    call.on_cluster(|cluster| async move {
        cluster
            .add_address(hub_id, ip)
            .await
            .map_err(|error| cluster.name_the_holder(error))
    })
    .await??;
    list(call).await
}

/// Removes a floating IP from a hub, and closes the connections to it. Roost extension.
#[cfg_attr(test, utoipa::path(delete, path = "/admin/hubs/{name}/addresses/{ip}", operation_id = "removeAddress",
    responses((status = 204), (status = 404), (status = 409), (status = 503))))]
pub(crate) async fn remove(mut call: Call) -> HandlerResult {
    let hub_id = select_hub_from_path(&mut call)?;
    let ip = address_from_path(&call)?;
    call.on_cluster(|cluster| async move { cluster.remove_address(hub_id, ip).await })
        .await??;
    respond::no_content()
}

/// Moves a floating IP to another of its hub's nodes; returns all addresses once it is there. Roost extension.
///
/// The connections to it end, so a request that came over this address gets no response.
#[cfg_attr(test, utoipa::path(post, path = "/admin/hubs/{name}/addresses/{ip}/move", operation_id = "moveAddress",
    request_body = AddressMove,
    responses((status = 200, body = Vec<AddressStatus>), (status = 404), (status = 409), (status = 503))))]
pub(crate) async fn relocate(mut call: Call) -> HandlerResult {
    let hub_id = select_hub_from_path(&mut call)?;
    let ip = address_from_path(&call)?;
    let to = call.json::<AddressMove>().await?.to.map(NodeId);
    if let Some(to) = to {
        Record::set_details(&call.request, &format!("to={to}"));
    }
    call.on_cluster(|cluster| async move { cluster.move_address(hub_id, ip, to).await })
        .await??;
    list(call).await
}

/// Spreads the floating IPs evenly over the nodes of their hubs; returns all addresses. Roost extension.
#[cfg_attr(test, utoipa::path(post, path = "/admin/addresses/spread", operation_id = "spreadAddresses",
    responses((status = 200, body = Vec<AddressStatus>), (status = 404), (status = 409), (status = 503))))]
pub(crate) async fn spread(call: Call) -> HandlerResult {
    call.on_cluster(|cluster| async move { cluster.spread_addresses().await })
        .await??;
    list(call).await
}

fn address_from_path(call: &Call) -> Result<IpAddr, ApiError> {
    let given = call.params.get("ip");
    given.parse().map_err(|_| {
        ApiError::invalid(format!(
            "{given:.64} is not an IP address; write it without a prefix length or a port"
        ))
    })
}
