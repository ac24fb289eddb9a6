//! The documents of floating IPs.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A floating IP, as its holder reports it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AddressStatus {
    /// An IPv4 or IPv6 address.
    #[schema(value_type = String)]
    pub address: IpAddr,
    /// The name of its hub.
    pub hub: String,
    /// The node to which it is assigned.
    pub node: u64,
    /// Whether that node currently holds it.
    pub held: bool,
    /// The current problem; null if there is none.
    pub problem: Option<String>,
}

/// The destination of a floating IP's move.
#[derive(Debug, Clone, Copy, Serialize, Deserialize, ToSchema)]
pub struct AddressMove {
    /// One of the hub's nodes; when absent, the one with the fewest addresses.
    pub to: Option<u64>,
}
