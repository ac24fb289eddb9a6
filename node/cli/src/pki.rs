//! Certificates: one CA, one certificate per node for the links between nodes, and one server
//! certificate that devices and back ends see.
//!
//! ```text
//!                    CA (ca.pem, ca-key.pem)
//!            ┌───────────────┴────────────────┐
//!   node-{id}.roost.internal          DNS names, IP addresses
//!   server + client authentication    server authentication
//!   (node ↔ node, mutual TLS)         (MQTT 8883, HTTPS 443)
//! ```
//!
//! Devices with certificates have a CA of their own: a key that signs for devices must not be
//! able to sign for nodes.

mod authority;
mod distribution_point;
mod error;
mod issued;
mod key;
mod revoked;

pub(crate) use authority::{Authority, self_signed};
pub(crate) use distribution_point::DistributionPoint;
pub(crate) use error::PkiError;
pub(crate) use issued::{IssuedFiles, ServerName};
pub(crate) use key::KeyKind;
pub(crate) use revoked::Revoked;

/// Returns the name that a node's certificate carries and that its peers expect.
pub(crate) fn node_name(id: u64) -> String {
    format!("node-{id}.roost.internal")
}

#[cfg(test)]
mod tests;
