//! The documents of floating IPs.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A floating IP, as its holder reports it.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct AddressStatus {
    /// An IPv4 or IPv6 address.
    #[schema(value_type = String)]
    pub address: IpAddr,
    /// The name of its hub.
    pub hub: String,
    /// The node that is to hold it.
    pub node: u64,
    /// Whether that node has it.
    pub held: bool,
    /// What is wrong; null when nothing is.
    pub problem: Option<String>,
}

/// Where a floating IP is to move.
#[derive(Debug, Clone, Copy, Serialize, Deserialize, ToSchema)]
pub struct AddressMove {
    /// One of the hub's nodes; when absent, the one with the fewest addresses.
    pub to: Option<u64>,
}
