//! `/admin/cluster/healing`: whether and when the cluster replaces the replicas of a node that stays down.

use std::time::Duration;

#[cfg(test)]
use roost_admin::Healing;
use roost_admin::HealingChange;

use crate::audit::Record;
use crate::call::Call;
use crate::error::ApiError;
use crate::respond::{self, HandlerResult};

/// Reads the setting for self-healing. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/admin/cluster/healing", operation_id = "getHealing",
    responses((status = 200, body = Healing))))]
pub(crate) async fn get(call: Call) -> HandlerResult {
    respond::document(&call.edge().cluster_hub().cluster().healing())
}

/// Turns self-healing on or off, or changes its delay; returns the whole setting. Roost extension.
///
/// Fields that the body omits keep their values.
#[cfg_attr(test, utoipa::path(put, path = "/admin/cluster/healing", operation_id = "setHealing",
    request_body = HealingChange,
    responses((status = 200, body = Healing), (status = 409), (status = 503))))]
pub(crate) async fn put(mut call: Call) -> HandlerResult {
    let HealingChange {
        enabled,
        after_seconds,
    } = call.json().await?;
    if enabled.is_none() && after_seconds.is_none() {
        return Err(ApiError::missing(
            "the body needs `enabled`, `afterSeconds` or both",
        ));
    }
    let after = after_seconds.map(Duration::from_secs);
    if let Some(Err(error)) = after.map(roost_cluster::check_healing_delay) {
        return Err(ApiError::invalid(error.to_string()));
    }
    let changed =
        call.on_cluster(|cluster| async move { cluster.set_healing(enabled, after).await });
    let healing = changed.await??;
    let details = format!(
        "enabled={}; afterSeconds={}",
        healing.enabled, healing.after_seconds
    );
    Record::set_details(&call.request, &details);
    respond::document(&healing)
}
