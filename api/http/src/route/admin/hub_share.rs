//! Operator routes that restrict a hub: its host names and the ceilings of its settings.

#[cfg(test)]
use roost_admin::CeilingChanges;
use roost_admin::Ceilings;
use roost_model::{HubName, Precondition};
use roost_service::prelude::*;
use serde_json::{Map, Value, json};

use super::hubs::select_hub_from_path;
use crate::audit::Record;
use crate::call::Call;
use crate::error::{ApiError, Code};
use crate::respond::{self, HandlerResult};

/// Reads the highest retention and limits that the hub's owner may set, by the names of the settings. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/admin/hubs/{name}/ceilings", operation_id = "getHubCeilings",
    responses((status = 200, body = Ceilings), (status = 404), (status = 503))))]
pub(crate) async fn get_ceilings(mut call: Call) -> HandlerResult {
    select_hub_from_path(&mut call)?;
    ceilings_response(call.hub().ceilings()?.to_json())
}

/// Sets ceilings, and lowers the hub's settings that are above them; `null` removes one. Roost extension.
#[cfg_attr(test, utoipa::path(patch, path = "/admin/hubs/{name}/ceilings", operation_id = "setHubCeilings",
    request_body(
        content = CeilingChanges,
        example = json!({"retention.partition_size": "20 GiB", "limits.max_identities": 10000})),
    responses((status = 200, body = Ceilings), (status = 404), (status = 409), (status = 503))))]
pub(crate) async fn set_ceilings(mut call: Call) -> HandlerResult {
    select_hub_from_path(&mut call)?;
    let changes: Map<String, Value> = call.json().await?;
    let details = changes
        .iter()
        .map(|(setting, value)| format!("{setting}={value}"));
    Record::set_details(&call.request, &Vec::from_iter(details).join("; "));
    ceilings_response(call.hub().set_ceilings(&changes).await?.to_json())
}

fn ceilings_response(ceilings: Map<String, Value>) -> HandlerResult {
    let ceilings = serde_json::from_value::<Ceilings>(ceilings.into());
    respond::document(&ceilings.map_err(ApiError::internal)?)
}

/// Removes an alias from a hub, so that another hub can use the name. Roost extension.
///
/// A hub's name can be removed, too, if it has an alias: the first one becomes its name.
#[cfg_attr(test, utoipa::path(delete, path = "/admin/hubs/{name}/aliases/{alias}", operation_id = "removeHubAlias",
    params(("alias" = String, Path, description = "The alias to remove")),
    responses((status = 204), (status = 404), (status = 409), (status = 412), (status = 503))))]
pub(crate) async fn remove_alias(mut call: Call) -> HandlerResult {
    select_hub_from_path(&mut call)?;
    let alias = HubName::parse(call.params.get("alias"))
        .map_err(|error| ApiError::invalid(error.to_string()))?;
    let (hub, mut version) = call.hub().configuration()?;
    if hub.hosts().all(|host| *host != alias) {
        return Err(ApiError::new(
            Code::NOT_FOUND,
            format!("{} has no alias {alias}", hub.name),
        ));
    }
    let others = Vec::from_iter(hub.hosts().filter(|host| **host != alias));
    let Some((name, aliases)) = others.split_first() else {
        let text = format!("{alias} is the only name of its hub; deleting the hub frees it");
        return Err(ApiError::new(Code::CONFLICT, text));
    };
    let change = |field: &str, value: Value| Map::from_iter([(field.to_owned(), value)]);
    if **name != hub.name {
        // A renamed hub keeps its old name as an alias, which the next change removes.
        let renamed = change("name", json!(name));
        (_, version) = call
            .hub()
            .configure(&renamed, Precondition::Matches(version))
            .await?;
    }
    let aliases = change("aliases", json!(aliases));
    call.hub()
        .configure(&aliases, Precondition::Matches(version))
        .await?;
    respond::no_content()
}
