//! The hubs of a cluster, as its admin routes list them.

use roost_model::HubName;
use serde::Deserialize;

use crate::output::Table;

/// One hub of a cluster.
#[derive(Debug, Deserialize)]
pub(crate) struct HubSummary {
    pub(crate) id: u16,
    pub(crate) name: String,
    aliases: Vec<String>,
    pub(crate) partitions: u16,
    replication: u8,
    nodes: Vec<u64>,
    /// The number of partitions that have a leader.
    led: u16,
}

impl HubSummary {
    /// Whether this is its name or one of its aliases.
    pub(crate) fn answers_to(&self, host: &HubName) -> bool {
        host.matches(&self.name) || self.aliases.iter().any(|alias| host.matches(alias))
    }

    /// A table with a line for each hub.
    pub(crate) fn table(hubs: &[Self]) -> Table {
        let mut table = Table::new(["hub", "state", "partitions", "copies", "nodes", "aliases"]);
        for hub in hubs {
            let state = match hub.partitions.saturating_sub(hub.led) {
                0 => "serves".to_owned(),
                leaderless => format!("{leaderless} without leader"),
            };
            let nodes: Vec<String> = hub.nodes.iter().map(ToString::to_string).collect();
            let aliases = hub.aliases.iter().filter(|alias| **alias != hub.name);
            table.row([
                hub.name.clone(),
                state,
                hub.partitions.to_string(),
                nodes.len().min(hub.replication.into()).to_string(),
                nodes.join(" "),
                aliases.cloned().collect::<Vec<_>>().join(", "),
            ]);
        }
        table
    }
}
