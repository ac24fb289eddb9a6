//! A node's restrictions on routing endpoints, which are chosen by hub owners rather than the node's operator.

use std::path::PathBuf;

use roost_edge::Network;
use serde::{Deserialize, Serialize};

/// Link-local addresses and AWS's IPv6 metadata address, where clouds serve credentials.
const METADATA_NETWORKS: [&str; 3] = ["169.254.0.0/16", "fe80::/10", "fd00:ec2::254/128"];

/// The section `routing` of a node's configuration.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct RoutingConfig {
    /// The root folder for `folder://` endpoints, with one subfolder per hub. If unset, such endpoints are refused.
    pub folder: Option<PathBuf>,
    /// Networks that endpoints may not connect to. With the default value, hubs other than the first are also denied
    /// the loopback and the nodes' addresses.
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
    /// Returns `true` if `denied_networks` has its default value.
    pub(crate) fn has_default_deny_list(&self) -> bool {
        self.denied_networks == Self::default().denied_networks
    }
}
