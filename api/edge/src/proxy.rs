//! The PROXY protocol, with which a load balancer sends the client's address at the start of a connection.
//!
//! ```text
//!  socket ─► peer in `proxy.from`? ─ yes ─► header (version 1 or 2) ─► the client's own address
//!                                  └ no ──► the peer's address; a header is treated as invalid TLS
//! ```
//!
//! The sender of a header chooses the address that logs show, so a header is accepted only from configured addresses,
//! which must always send one (HAProxy's `doc/proxy-protocol.txt`, §2).

mod receive;

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

pub use receive::{Arrival, ArrivalError};
pub use roost_model::network::{InvalidNetwork, Network};

/// The `[proxy]` table: load balancers in front of the listeners.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ProxyConfig {
    /// Addresses and networks whose connections must all begin with a PROXY protocol header.
    pub from: Vec<Network>,
}

impl ProxyConfig {
    /// Returns whether connections from `peer` must begin with a PROXY header.
    pub fn is_proxy(&self, peer: SocketAddr) -> bool {
        self.from.iter().any(|network| network.contains(peer.ip()))
    }
}
