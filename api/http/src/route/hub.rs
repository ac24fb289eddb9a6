//! `/admin/hub`: a hub's settings.

use actix_web::HttpMessage as _;
use actix_web::http::StatusCode;
use actix_web::http::header::AUTHORIZATION;
use roost_admin::{Warnings, shortening};
use roost_model::document::{AccessSettings, OriginalName, SettingsSection as _};
use roost_model::nearest::{Reach, nearest};
use roost_model::{ETag, HubName, Permissions, Precondition, SasToken};
use roost_service::prelude::*;
use serde_json::{Map, Value};

use crate::audit::Record;
use crate::call::{Call, SessionHost};
#[cfg(test)]
use crate::dto::HubSchema;
use crate::error::{ApiError, Code};
use crate::filter;
use crate::headers::if_match;
use crate::respond::{self, HandlerResult};

const FORCE: &str = "To store it anyway, use --force (force=true)";

/// Reads the configuration of the hub. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/admin/hub", operation_id = "getHub",
    responses((status = 200, body = HubSchema, headers(("ETag" = String))), (status = 503))))]
pub(crate) async fn get(call: Call) -> HandlerResult {
    hub_response(&call.hub().settings()?)
}

/// Changes the hub's configuration atomically. Every node has applied it before the response. Roost extension.
#[cfg_attr(test, utoipa::path(patch, path = "/admin/hub", operation_id = "updateHub",
    params(
        ("If-Match" = Option<String>, Header, description = "The ETag of the version to change"),
        ("force" = Option<bool>, Query, description = "Accepts settings that lock the caller out"),
        ("dryRun" = Option<bool>, Query, description = "Stores nothing, and returns only `warnings` about data that the change deletes")),
    request_body = HubSchema,
    responses(
        (status = 200, body = HubSchema, headers(("ETag" = String))),
        (status = 400, description = "An unknown setting or an invalid value; nothing was changed"),
        (status = 409), (status = 412), (status = 503))))]
pub(crate) async fn patch(mut call: Call) -> HandlerResult {
    let is_dry_run = call.query.flag("dryRun")?;
    if is_dry_run {
        // The dashboard makes one before each change, which would double the audit log.
        Record::take(&call.request);
    }
    let precondition = if_match(call.headers()).unwrap_or(Precondition::None);
    let changes: Map<String, Value> = call.json().await?;
    let (current, _) = call.hub().settings()?;
    let changes = normalize_names(changes, &current, "")?;
    Record::set_details(&call.request, &assignments(&changes, "").join("; "));
    // Only aliases can differ between a hub's sites.
    if changes.keys().any(|name| name != "aliases") {
        call.edge().check_primary()?;
    }
    check_new_name(&call, &changes)?;
    if !call.query.flag("force")? {
        check_own_alias(&call, &changes)?;
        if let Some(access) = changes.get("access") {
            check_lock_out(&call, access)?;
        }
    }
    if is_dry_run {
        let after = call.hub().preview_settings(changes)?;
        let warnings = shortening::describe(|name| {
            let pointer = format!("/{}", name.replace('.', "/"));
            Some([current.pointer(&pointer)?, after.pointer(&pointer)?])
        });
        return respond::document(&Warnings { warnings });
    }
    if changes
        .get("name")
        .is_some_and(|name| *name != current["name"])
    {
        store_original_name(&call).await?;
    }
    hub_response(&call.hub().change_settings(changes, precondition).await?)
}

/// Refuses the removal of the alias by which the caller's token names the hub.
fn check_own_alias(call: &Call, changes: &Map<String, Value>) -> Result<(), ApiError> {
    let Some(host) = token_host(call).filter(|_| changes.contains_key("aliases")) else {
        return Ok(());
    };
    let after = call.hub().preview_settings(changes.clone())?;
    let aliases = after["aliases"].as_array().into_iter().flatten();
    let mut hosts = aliases.chain([&after["name"]]).filter_map(Value::as_str);
    if hosts.any(|known| host.matches(known)) {
        return Ok(());
    }
    Err(ApiError::invalid(format!(
        "aliases would lock you out: it does not include {host}, the name in your connection string. Write \
         HostName={} there first. {FORCE}",
        call.edge().hub()
    )))
}

fn token_host(call: &Call) -> Option<HubName> {
    if let Some(SessionHost(host)) = call.request.extensions().get() {
        return Some(host.clone());
    }
    let token = call.headers().get(AUTHORIZATION)?.to_str().ok()?;
    HubName::parse(SasToken::parse(token).ok()?.host().split(':').next()?).ok()
}

/// Refuses `access` settings that exclude the caller or the cluster's operator, or that add a policy which does not exist.
fn check_lock_out(call: &Call, changes: &Value) -> Result<(), ApiError> {
    let before = call.edge().access();
    let after = before
        .changed(changes)
        .map_err(|error| ApiError::invalid(error.to_string()))?;
    let address = filter::address(&call.request);
    let policies = &after.service_policies;
    let signer = call
        .principal
        .as_ref()
        .filter(|caller| caller.user().is_none());
    let is_unknown = |name: &&String| {
        !before.service_policies.names().contains(name)
            && call.hub().policy(name).is_none()
            && call.hub().limited_policy(name).is_none()
    };
    let problem = if !after.service_networks.allows(address) {
        let address = address.map(|address| address.to_canonical().to_string());
        format!(
            "access.service_networks would lock you out: it does not include your address {}",
            address.unwrap_or_default()
        )
    } else if let Some(signer) = signer.filter(|signer| !policies.allows(&signer.policy)) {
        format!(
            "access.service_policies would lock you out: it does not include your policy {}",
            signer.policy
        )
    } else if let Some(name) = policies.names().iter().find(is_unknown) {
        format!("access.service_policies names the policy {name:?}, which does not exist")
    } else if is_cluster_manageable(call, &before) && !is_cluster_manageable(call, &after) {
        "access.service_policies would exclude every policy that can manage the cluster: \
         run `roost cluster key` first"
            .to_owned()
    } else {
        return Ok(());
    };
    Err(ApiError::invalid(format!("{problem}. {FORCE}")))
}

/// Returns whether any credential is authorized for the cluster routes under `access`.
fn is_cluster_manageable(call: &Call, access: &AccessSettings) -> bool {
    let meta = call.edge().cluster_hub().cluster().meta_state();
    let has_cluster_key = meta.cluster_key.is_some();
    has_cluster_key
        || call.hub().policies().iter().any(|policy| {
            policy.permissions.contains(Permissions::ALL)
                && access.service_policies.allows(&policy.name)
        })
}

/// Records the name that the operator gave the hub, before its first rename. The record has no effect while the hub
/// keeps that name.
async fn store_original_name(call: &Call) -> Result<(), ApiError> {
    let edge = call.edge();
    let name = edge.hub();
    if edge.has_several_hubs() {
        let keep =
            |stored: Option<OriginalName>| Ok(stored.or_else(|| Some(OriginalName::new(&name))));
        call.hub()
            .update_document("", Precondition::None, keep)
            .await?;
    }
    Ok(())
}

/// Refuses a new name that would direct the clients of other hubs to this hub.
fn check_new_name(call: &Call, changes: &Map<String, Value>) -> Result<(), ApiError> {
    let name = changes.get("name").and_then(Value::as_str);
    let Some(name) = name.and_then(|name| HubName::parse(name).ok()) else {
        return Ok(());
    };
    // If another hub has the name, let the cluster reject it with the more precise reason.
    let is_taken = call.edge().named(name.as_str()).is_ok() && !call.edge().is_hub(name.as_str());
    if is_taken || call.edge().may_rename_to(&name) {
        return Ok(());
    }
    let text = format!(
        "{name} is an address of the nodes or appears in their certificate, so clients of other hubs may connect to it: \
         it can be an alias of this hub, but not its name"
    );
    Err(ApiError::new(Code::CONFLICT, text))
}

/// Normalizes the setting names in `changes`. `section` is their prefix, including the trailing dot.
///
/// Errors: ArgumentInvalid for an unknown or duplicate setting.
fn normalize_names(
    changes: Map<String, Value>,
    current: &Value,
    section: &str,
) -> Result<Map<String, Value>, ApiError> {
    let known: Vec<&str> = current
        .as_object()
        .into_iter()
        .flat_map(Map::keys)
        .map(String::as_str)
        .collect();
    let mut all = Map::new();
    for (given, value) in changes {
        let Some(name) = known.iter().find(|name| name.eq_ignore_ascii_case(&given)) else {
            let suggestion = nearest(&given, known.iter().copied(), Reach::Qualified);
            let suggestion = suggestion.map_or_else(String::new, |suggestion| {
                format!(", did you mean {section}{suggestion}?")
            });
            let text = format!("{section}{given:.64} is not a setting of a hub{suggestion}");
            return Err(ApiError::invalid(text));
        };
        let value =
            match value {
                Value::Object(inner) if current[*name].is_object() => Value::Object(
                    normalize_names(inner, &current[*name], &format!("{section}{name}."))?,
                ),
                value => value,
            };
        if all.insert((*name).to_owned(), value).is_some() {
            let text = format!("{section}{name} appears more than once, in another letter case");
            return Err(ApiError::invalid(text));
        }
    }
    Ok(all)
}

/// Formats each setting as `section.name=value`. Deeper objects are not flattened, because their field names are
/// unchecked and would be repeated for every leaf.
fn assignments(changes: &Map<String, Value>, section: &str) -> Vec<String> {
    let assignments = changes.iter().flat_map(|(name, value)| match value {
        Value::Object(inner) if section.is_empty() => assignments(inner, &format!("{name}.")),
        _ => vec![format!("{section}{name}={value}")],
    });
    assignments.collect()
}

fn hub_response((settings, etag): &(Value, ETag)) -> HandlerResult {
    respond::tagged(StatusCode::OK, &etag.to_string(), settings)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn read(changes: &Value) -> Result<Value, String> {
        let current = json!({"name": "h", "limits": {"max_policies": 64}});
        let changes = changes.as_object().cloned().unwrap();
        normalize_names(changes, &current, "")
            .map(Value::Object)
            .map_err(|error| error.text().to_owned())
    }

    #[test]
    fn changes_are_logged_with_setting_names_and_values() {
        let changes = json!({"aliases": [], "limits": {"max_policies": 3}, "retention": null});
        let assignments = assignments(changes.as_object().unwrap(), "");
        assert_eq!(
            assignments,
            ["aliases=[]", "limits.max_policies=3", "retention=null"]
        );
    }

    #[test]
    fn settings_are_case_insensitive_and_duplicates_are_refused() {
        let changes = json!({"Name": null, "limits": {"MAX_POLICIES": 3}});
        let expected = json!({"name": null, "limits": {"max_policies": 3}});
        assert_eq!(read(&changes), Ok(expected));
        let message = read(&json!({"name": "a", "Name": "b"})).unwrap_err();
        assert!(message.contains("more than once"), "{message}");
        let message = read(&json!({"limits": {"max_policy": 3}})).unwrap_err();
        assert!(
            message.contains("did you mean limits.max_policies?"),
            "{message}"
        );
    }

    #[test]
    fn a_long_parent_name_is_logged_once() {
        let fields: Map<_, _> = (0..1000).map(|n| (n.to_string(), json!(0))).collect();
        let changes = json!({"aliases": {"x".repeat(10_000): fields}});
        let message = assignments(changes.as_object().unwrap(), "").concat();
        assert!(
            message.len() < changes.to_string().len(),
            "{}",
            message.len()
        );
    }
}
