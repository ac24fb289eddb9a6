//! `/admin/cluster/upgrade`: what finishing an upgrade changes, and finishing it.

mod events;

#[cfg(test)]
use roost_admin::ClusterLevel;
use roost_admin::UpgradeChange;
use roost_edge::Edge;
use roost_model::{Level, Permissions};
use roost_provisioning::Administration;

use crate::call::Call;
use crate::error::ApiError;
use crate::respond::{self, HandlerResult};

/// Lists the policies, rules, profiles and settings whose behaviour changes when the upgrade is finished. Roost extension.
///
/// The list is empty if there is no upgrade to finish.
#[cfg_attr(test, utoipa::path(get, path = "/admin/cluster/upgrade", operation_id = "listUpgradeChanges",
    responses((status = 200, body = Vec<UpgradeChange>), (status = 503))))]
pub(crate) async fn changes(call: Call) -> HandlerResult {
    let mut changes = Vec::new();
    if call.hub().level() < Level::NEWEST {
        for hub in call.edge().all_hubs() {
            let found = [
                policy_changes(&hub),
                profile_changes(&hub)?,
                provisioning_changes(&hub).await?,
                events::changes(&hub)?,
            ];
            changes.extend(found.into_iter().flatten());
        }
    }
    respond::document(&changes)
}

/// Finishes an upgrade; returns the cluster's new level. Roost extension.
///
/// Refused with 409 until every node runs the new release. Afterwards no node can roll back.
#[cfg_attr(test, utoipa::path(post, path = "/admin/cluster/upgrade", operation_id = "finishUpgrade",
    responses((status = 200, body = ClusterLevel), (status = 409), (status = 503))))]
pub(crate) async fn finish(call: Call) -> HandlerResult {
    respond::document(&call.admin().upgrade().await?)
}

fn policy_changes(hub: &Edge) -> Vec<UpgradeChange> {
    if hub.client().is_least_privilege() {
        return Vec::new();
    }
    let mut changes = Vec::new();
    for policy in hub.client().policies() {
        let has = |needed| policy.permissions.contains(needed);
        let (reads, writes) = (
            has(Permissions::REGISTRY_READ),
            has(Permissions::REGISTRY_WRITE),
        );
        let serves = has(Permissions::SERVICE_CONNECT);
        let losses = [
            (serves && !reads, "reading exports in the hub's files"),
            (serves, "linking to exports in jobs"),
            (
                reads && !writes,
                "reading or exporting keys that can obtain a certificate",
            ),
            (
                writes && !serves,
                "changing MQTT logins that reach other devices",
            ),
            (
                writes && !has(Permissions::ALL),
                "deleting enrollments that have a webhook",
            ),
            (
                reads && !has(Permissions::ALL),
                "import and export jobs with containers on the nodes",
            ),
        ];
        let lost = Vec::from_iter(
            losses
                .iter()
                .filter(|(is_lost, _)| *is_lost)
                .map(|(_, what)| *what),
        );
        if !lost.is_empty() {
            let subject = format!("policy {}", policy.name);
            changes.push(change(
                hub,
                &subject,
                &format!("no longer allows {}", lost.join("; ")),
            ));
        }
    }
    changes
}

fn profile_changes(hub: &Edge) -> Result<Vec<UpgradeChange>, ApiError> {
    let mut changes = Vec::new();
    for named in roost_broker::iter_profiles(hub.client()) {
        let named = named?;
        for text in named.profile.upgrade_changes() {
            changes.push(change(hub, &format!("profile {}", named.name), text));
        }
    }
    Ok(changes)
}

async fn provisioning_changes(hub: &Edge) -> Result<Vec<UpgradeChange>, ApiError> {
    // A standby cannot read its enrollments. They are the primary's, whose list names the changes.
    if hub.check_primary().is_err() {
        return Ok(Vec::new());
    }
    let report = Administration::new(hub.clone(), Permissions::NONE)
        .report()
        .await?;
    let status = &report.status;
    let has_enrollments = status.enrollments + status.enrollment_groups > 0;
    let changes = [
        (
            has_enrollments && !report.require_if_match,
            "a PUT replaces an enrollment or group only with If-Match, or its current ETag",
        ),
        (
            status.enrollment_groups > 1 && !status.overwrite,
            "a device changes to another group only once its former group is disabled",
        ),
        (
            has_enrollments && !hub.client().is_least_privilege(),
            "an enrollment gives a device with an MQTT login no certificate for a new private key",
        ),
    ];
    let changes = changes.iter().filter(|(applies, _)| *applies);
    Ok(changes
        .map(|(_, text)| change(hub, "provisioning", text))
        .collect())
}

fn change(hub: &Edge, subject: &str, change: &str) -> UpgradeChange {
    UpgradeChange {
        hub: hub.hub().to_string(),
        subject: subject.to_owned(),
        change: change.to_owned(),
    }
}
