//! What a node allows the endpoints of its hubs. A hub's owner chooses them, and need not be the node's operator.

use std::path::PathBuf;

use roost_edge::Network;
use serde::{Deserialize, Serialize};

/// Link-local addresses, and the one that AWS has for the same purpose: clouds hand out credentials there.
const METADATA_NETWORKS: [&str; 3] = ["169.254.0.0/16", "fe80::/10", "fd00:ec2::254/128"];

/// The section `routing` of a node's configuration.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct RoutingConfig {
    /// Where `folder://` endpoints write, each hub below its name. Without it they are refused.
    pub folder: Option<PathBuf>,
    /// No endpoint is dialled in these. While it has its default, hubs other than the first are also denied the
    /// loopback and the nodes' addresses.
    pub denied_networks: Vec<Network>,
}

impl Default for RoutingConfig {
    fn default() -> Self {
        Self {
            folder: None,
            denied_networks: METADATA_NETWORKS
                .iter()
                .flat_map(|text| text.parse())
                .collect(),
        }
    }
}

impl RoutingConfig {
    /// Whether the operator has left it to the node which networks are denied.
    pub(crate) fn denies_by_default(&self) -> bool {
        self.denied_networks == Self::default().denied_networks
    }
}
