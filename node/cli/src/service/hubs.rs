//! The hubs of a cluster, as its admin routes list them.

use anyhow::Context;
use roost::output::Table;
use roost_admin::standby::SiteRole;
use roost_admin::{HubReport, HubStatus};
use roost_model::HubName;

use super::client::ServiceClient;

impl ServiceClient {
    /// Returns the hub with this name or alias.
    ///
    /// # Errors
    /// The hub does not exist, or the request fails.
    pub(crate) async fn hub_status(&self, name: &HubName) -> anyhow::Result<HubStatus> {
        Ok(self.hub_report(name).await?.status)
    }

    /// Like [`Self::hub_status`], with the hub's sites.
    pub(crate) async fn hub_report(&self, name: &HubName) -> anyhow::Result<HubReport> {
        let hubs: Vec<HubReport> = self.get(&["admin", "hubs"], &[]).await?.json().await?;
        let hub = hubs.into_iter().find(|hub| hub.status.answers_to(name));
        hub.with_context(|| {
            format!("the cluster has no hub {name}; `roost hub list` shows its hubs")
        })
    }
}

/// Builds a table with a row for each hub.
pub(crate) fn hub_table(hubs: &[HubReport]) -> Table {
    let mut table = Table::new([
        "hub",
        "state",
        "partitions",
        "replicas",
        "nodes",
        "aliases",
        "addresses",
    ]);
    for report in hubs {
        let hub = &report.status;
        let activity = match report.site_role {
            SiteRole::Primary => "serves",
            role => role.name(),
        };
        let state = match hub.partitions.saturating_sub(hub.led) {
            0 if hub.moving.is_some() => format!("{activity}, moving"),
            0 => activity.to_owned(),
            leaderless => format!("{leaderless} without leader"),
        };
        let nodes: Vec<String> = hub.nodes.iter().map(ToString::to_string).collect();
        let is_address = |alias: &str| {
            alias
                .parse()
                .is_ok_and(|ip| hub.addresses.contains_key(&ip))
        };
        let aliases = hub
            .aliases
            .iter()
            .filter(|alias| **alias != hub.name && !is_address(alias));
        let addresses = hub
            .addresses
            .iter()
            .map(|(ip, node)| format!("{ip}@{node}"));
        table.row([
            hub.name.clone(),
            state,
            hub.partitions.to_string(),
            nodes.len().min(hub.replication.into()).to_string(),
            nodes.join(" "),
            aliases.cloned().collect::<Vec<_>>().join(", "),
            addresses.collect::<Vec<_>>().join(", "),
        ]);
    }
    table
}
