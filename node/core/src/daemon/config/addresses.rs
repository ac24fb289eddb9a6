//! `[addresses]`: which floating IPs this machine may hold. The node and `roost addresses` both read it.

use std::path::PathBuf;

use roost_edge::Network;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct AddressesConfig {
    /// Addresses outside of these are refused. With none, the node holds no address.
    pub networks: Vec<Network>,
    /// `roost addresses` listens for the node at this path with `.2` appended.
    pub socket: PathBuf,
    /// The account that the node runs as. Requests from any other are refused.
    pub user: String,
}

impl Default for AddressesConfig {
    fn default() -> Self {
        Self {
            networks: Vec::new(),
            socket: "/run/roost-addresses/keeper.sock".into(),
            user: "roost".to_owned(),
        }
    }
}
