//! The hubs of a cluster, as its admin routes list them.

use std::collections::BTreeMap;
use std::net::IpAddr;

use anyhow::Context;
use roost_cluster::MovePhase;
use roost_model::HubName;
use serde::Deserialize;

use super::client::ServiceClient;
use crate::output::Table;

/// One hub of a cluster.
#[derive(Debug, Deserialize)]
pub(crate) struct HubSummary {
    pub(crate) id: u16,
    pub(crate) name: String,
    aliases: Vec<String>,
    pub(crate) partitions: u16,
    replication: u8,
    pub(crate) nodes: Vec<u64>,
    /// The number of partitions that have a leader.
    led: u16,
    /// The nodes to which it is confined; empty if it may use all.
    #[serde(default)]
    pub(crate) home: Vec<u64>,
    #[serde(default)]
    addresses: BTreeMap<IpAddr, u64>,
    pub(crate) moving: Option<MovePhase>,
}

impl HubSummary {
    /// The hub with this name or alias.
    ///
    /// # Errors
    /// There is none, or the cluster cannot be asked.
    pub(crate) async fn fetch(client: &ServiceClient, name: &HubName) -> anyhow::Result<Self> {
        let hubs: Vec<Self> = client.get(&["admin", "hubs"], &[]).await?.json().await?;
        let hub = hubs.into_iter().find(|hub| hub.answers_to(name));
        hub.with_context(|| {
            format!("the cluster has no hub {name}; `roost hub list` shows its hubs")
        })
    }

    /// Whether this is its name or one of its aliases.
    pub(crate) fn answers_to(&self, host: &HubName) -> bool {
        host.matches(&self.name) || self.aliases.iter().any(|alias| host.matches(alias))
    }

    /// A table with a line for each hub.
    pub(crate) fn table(hubs: &[Self]) -> Table {
        let mut table = Table::new([
            "hub",
            "state",
            "partitions",
            "replicas",
            "nodes",
            "aliases",
            "addresses",
        ]);
        for hub in hubs {
            let state = match hub.partitions.saturating_sub(hub.led) {
                0 if hub.moving.is_some() => "serves, moving".to_owned(),
                0 => "serves".to_owned(),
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
}
