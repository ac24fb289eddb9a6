//! Turns the cluster layer's status into the documents of the admin routes.

use roost_admin::{ClusterStatus, Healing, HubReport, HubStatus, TimeSource};
use roost_cluster::Cluster;
use roost_model::HubId;

/// Adds this site's role to each hub.
pub fn hub_reports(cluster: &Cluster, hubs: Vec<HubStatus>) -> Vec<HubReport> {
    let meta = cluster.meta_state();
    let report = |status: HubStatus| {
        let site = meta.site(HubId(status.id));
        HubReport {
            status,
            site_role: site.role.into(),
            has_other_site: site.peer.is_some(),
        }
    };
    hubs.into_iter().map(report).collect()
}

/// Builds the document that [`Admin::status`](super::Admin::status) returns.
pub fn status_document(status: roost_cluster::ClusterStatus) -> ClusterStatus {
    ClusterStatus {
        name: status.name,
        answered_by: status.answered_by,
        meta_leader: status.meta_leader,
        nodes: status.nodes,
        hubs: status.hubs,
        hub: status.hub,
        partitions: status.partitions,
        time: status.time,
        clock: match status.clock {
            roost_cluster::TimeSource::None => TimeSource::None,
            roost_cluster::TimeSource::Own => TimeSource::Own,
            roost_cluster::TimeSource::Agreed => TimeSource::Agreed,
            roost_cluster::TimeSource::Held => TimeSource::Held,
        },
        level: status.level,
        newest_level: status.newest_level,
        healing: Some(Healing {
            enabled: status.healing.enabled,
            after_seconds: status.healing.after_seconds,
        }),
        problems: Some(status.problems),
        notes: status.notes,
    }
}
