//! `/admin/hubs`: the operator lists, creates and deletes hubs.

use std::collections::BTreeSet;

use actix_web::http::StatusCode;
#[cfg(test)]
use roost_admin::HubReport;
use roost_admin::{CreatedHub, NewHub};
use roost_model::{HubId, NodeId};

use crate::audit::Record;
use crate::call::Call;
use crate::credentials::{connection_string, new_policies};
use crate::dto::check_new_hub;
use crate::error::ApiError;
use crate::respond::{self, HandlerResult};

/// Lists the hubs of the cluster. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/admin/hubs", operation_id = "listHubs",
    responses((status = 200, body = Vec<HubReport>), (status = 503))))]
pub(crate) async fn list(call: Call) -> HandlerResult {
    let survey = call.on_cluster(|cluster| async move { cluster.first_hub().survey().await });
    respond::document(&survey.await?.hubs)
}

/// Creates a hub with the default policies and settings. Roost extension.
///
/// Refused with 409 if another hub has the name or an alias, and until the cluster key exists.
#[cfg_attr(test, utoipa::path(post, path = "/admin/hubs", operation_id = "createHub",
    request_body = NewHub,
    responses((status = 201, body = CreatedHub), (status = 409), (status = 503))))]
pub(crate) async fn create(mut call: Call) -> HandlerResult {
    let mut request: NewHub = call.json().await?;
    let home = node_set(request.nodes.take());
    let new_hub = check_new_hub(request, first_hub_replication(&call)?, new_policies()?)?;
    let name = &new_hub.settings.configuration.name;
    Record::set_subject(&call.request, name.as_str());
    Record::set_hub(&call.request, name.as_str());
    let details = format!(
        "partitions={}; replication={}",
        new_hub.partitions, new_hub.replication
    );
    Record::set_details(&call.request, &details);
    let policies = new_hub.settings.policies.values();
    let created = CreatedHub {
        name: name.to_string(),
        partitions: new_hub.partitions,
        connection_strings: policies
            .map(|policy| (policy.name.clone(), connection_string(name, policy)))
            .collect(),
    };
    call.on_cluster(|cluster| async move {
        cluster
            .create_hub_on(new_hub, home)
            .await
            .map_err(|error| cluster.name_the_holder(error))
    })
    .await??;
    respond::with_status(StatusCode::CREATED, &created)
}

/// Deletes a hub with its devices, twins, messages and events, and ends its connections. Roost extension.
///
/// Refused with 409 for the first hub.
#[cfg_attr(test, utoipa::path(delete, path = "/admin/hubs/{name}", operation_id = "deleteHub",
    params(("name" = String, Path, description = "Name of the hub; an alias is refused")),
    responses((status = 204), (status = 404), (status = 409), (status = 503))))]
pub(crate) async fn delete(mut call: Call) -> HandlerResult {
    let id = select_hub_from_path(&mut call)?;
    let given = call.params.get("name");
    let name = call.edge().hub();
    if !name.matches(given) {
        let text = format!("{given} is an alias of the hub {name}; use its name to delete it");
        return Err(ApiError::invalid(text));
    }
    call.on_cluster(|cluster| async move { cluster.delete_hub(id).await })
        .await??;
    respond::no_content()
}

/// Selects the hub with the name or alias in the path, and names it in the audit record.
pub(super) fn select_hub_from_path(call: &mut Call) -> Result<HubId, ApiError> {
    let given = call.params.get("name").to_owned();
    call.select_hub(&given)?;
    Record::set_hub(&call.request, call.edge().hub().as_str());
    Ok(call.edge().cluster_hub().id())
}

pub(super) fn node_set(ids: Option<Vec<u64>>) -> BTreeSet<NodeId> {
    ids.into_iter().flatten().map(NodeId).collect()
}

fn first_hub_replication(call: &Call) -> Result<u8, ApiError> {
    let first = call.edge().cluster_hub();
    let meta = first.cluster().meta_state();
    let replication = meta.hubs.get(&first.id()).map(|hub| hub.replication);
    replication.ok_or_else(|| ApiError::internal("an operator was authorized without a first hub"))
}
