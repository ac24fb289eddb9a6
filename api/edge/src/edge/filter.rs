//! A hub's allow lists: the networks of devices and of back ends, and the policies that may use the service API.
//!
//! A listener attaches its client's address to a handle with [`Edge::for_peer`]. Authorization and revalidation through
//! that handle then apply the list of the selected hub.

use std::net::IpAddr;
use std::sync::Arc;

use roost_model::ErrorCode;
use roost_model::document::AccessSettings;
use roost_model::error_code::ReasonCode;
use roost_model::feed::{Category, Operation};

use super::Edge;
use crate::metrics;
use crate::refusal::Refusal;

/// Selects the list of networks that applies to a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientKind {
    /// A back end or a person: `access.service_networks`.
    Service,
    /// A device, module or gateway: `access.device_networks`.
    Device,
}

impl Edge {
    /// Returns the hub's `access` settings.
    pub fn access(&self) -> Arc<AccessSettings> {
        self.scope.devices.access()
    }

    /// Sets the address of the client that this handle serves. Handles selected from it inherit the address.
    #[must_use]
    pub fn for_peer(mut self, address: Option<IpAddr>) -> Edge {
        self.peer = address;
        self
    }

    /// Applies the hub's IP filter, and records a refusal in the feed. Only `any` allows an unknown address.
    ///
    /// # Errors
    /// 401002 if the address is excluded.
    pub fn check_address(&self, kind: ClientKind, address: Option<IpAddr>) -> Result<(), Refusal> {
        let access = self.access();
        let (list, networks) = match kind {
            ClientKind::Service => ("service", &access.service_networks),
            ClientKind::Device => ("device", &access.device_networks),
        };
        if networks.allows(address) {
            return Ok(());
        }
        let code = ErrorCode::IotHubUnauthorizedAccess;
        let peer = address.map(|address| address.to_canonical().to_string());
        let label = peer.as_deref().unwrap_or("(unknown)");
        let reason = format!("the address {label} is not in access.{list}_networks");
        let mut operation = Operation::new(Category::Connections, "ipFilter").failed(code, &reason);
        operation.peer = peer;
        self.client().record(operation);
        metrics::address_refused(self.hub_label(), list);
        Err(Refusal::misdirected(code, reason).with_reason_code(ReasonCode::AccessList))
    }

    /// Applies the IP filter to the address from [`Edge::for_peer`]. A handle without one is internal, and exempt.
    ///
    /// # Errors
    /// As [`Edge::check_address`].
    pub fn check_peer(&self, kind: ClientKind) -> Result<(), Refusal> {
        match self.peer {
            Some(address) => self.check_address(kind, Some(address)),
            None => Ok(()),
        }
    }

    /// Like [`Edge::check_peer`], for a client whose kind is not yet known.
    ///
    /// # Errors
    /// 401002 if both lists exclude the address.
    pub fn check_peer_of_any_kind(&self) -> Result<(), Refusal> {
        if self.access().device_networks.allows(self.peer) {
            return Ok(());
        }
        self.check_peer(ClientKind::Service)
    }

    /// Checks that a policy may use the service API.
    ///
    /// # Errors
    /// 401002 if the policy is not in `access.service_policies`.
    pub fn check_service_policy(&self, name: &str) -> Result<(), Refusal> {
        if self.access().service_policies.allows(name) {
            return Ok(());
        }
        let reason = format!("the policy {name} is not in access.service_policies");
        let refusal = Refusal::misdirected(ErrorCode::IotHubUnauthorizedAccess, reason);
        Err(refusal.with_reason_code(ReasonCode::AccessList))
    }
}
