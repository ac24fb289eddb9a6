//! Selects a client's hub from the host names in its request, never from SNI.
//!
//! | client | hub |
//! |---|---|
//! | MQTT | the host in the user name |
//! | HTTPS and AMQP with a token | the host in the token's resource |
//! | HTTPS and AMQP with a JWT | `Host`; the hostname of `open` |
//! | HTTPS and AMQP with a certificate | `Host`; the link's address or the hostname of `open` |
//!
//! `Host` and the hostname of `open` are often just the dialed address, which one hub may have as an alias. They
//! conflict with a token only if they are the name that the operator gave to a hub other than the first, so an owner's
//! aliases and new names cannot capture other hubs' clients.

use std::net::IpAddr;
use std::sync::Arc;

use roost_actors::Credential;
use roost_cluster::MetaState;
use roost_model::document::{DocumentKey, MqttLimits, OriginalName, SettingsSection as _};
use roost_model::oidc::bearer_token;
use roost_model::{HubId, HubName, SasToken};

use super::Edge;
use crate::refusal::Refusal;
use crate::scope::HubScope;
use crate::session::Session;

impl Edge {
    /// Returns a handle pinned to the hub with this name or alias, ignoring case and any port.
    ///
    /// # Errors
    /// 401001 if there is no such hub, 503001 while the node does not serve it yet.
    pub fn named(&self, host: &str) -> Result<Edge, Refusal> {
        let meta = self.node.directory.meta();
        match meta.hub_named(host) {
            Some(id) => self.pinned_to(&meta, id).ok_or_else(Refusal::starting),
            None if meta.hubs.is_empty() => Err(Refusal::starting()),
            None => Err(Refusal::unknown_hub(host)),
        }
    }

    /// Like [`Edge::named`], but returns `None` for hosts that other hubs' clients may dial: aliases, IP addresses,
    /// `localhost`, a name that the owner chose, and the first hub's name, by which the nodes are known.
    pub fn named_exclusively(&self, host: &str) -> Option<Edge> {
        let edge = self.named(host).ok()?;
        let name = &edge.scope.name;
        if !name.matches(host) || is_node_address(name) || edge.is_first_hub() {
            return None;
        }
        let original = edge.client().document::<OriginalName>("").ok()?;
        let is_original = original.is_none_or(|(original, _)| original.matches(name));
        is_original.then_some(edge)
    }

    /// Returns a handle pinned to this handle's hub.
    #[must_use]
    pub fn pinned(&self) -> Edge {
        let current = self.pinned_to(&self.node.directory.meta(), self.scope.hub.id());
        current.unwrap_or_else(|| self.with_scope(Arc::clone(&self.scope)))
    }

    /// Returns a handle pinned to a session's hub.
    #[must_use]
    pub fn for_session(&self, session: &Session) -> Edge {
        self.with_scope(Arc::clone(&session.scope))
    }

    /// Returns a pinned handle for each hub, the oldest first.
    pub fn all_hubs(&self) -> Vec<Edge> {
        let meta = self.node.directory.meta();
        let ids = meta.hubs.keys();
        ids.filter_map(|id| self.pinned_to(&meta, *id)).collect()
    }

    /// Selects the hub of a client that dialed `host` and presents `token`, which is not verified here. Without a
    /// parsable token, uses the hub that `host` names, or else this handle's.
    ///
    /// # Errors
    /// 401003 if `host` belongs exclusively to one hub and the token is for another; otherwise as [`Edge::named`].
    pub fn for_request(&self, host: &str, token: Option<&str>) -> Result<Edge, Refusal> {
        // A JWT may be valid at several hubs, so a mistyped or deleted hub's name must not select another one.
        if token.and_then(bearer_token).is_some() && !is_node_host(host) {
            return self.named(host);
        }
        let Some(token) = token.and_then(|token| SasToken::parse(token).ok()) else {
            return Ok(self.named(host).unwrap_or_else(|_| self.pinned()));
        };
        match self.named_exclusively(host) {
            Some(edge) if edge.is_hub(token.host()) => Ok(edge),
            Some(_) => Err(Refusal::token_of_another_hub(token.host(), host)),
            None => self.named(token.host()),
        }
    }

    /// Refuses a token whose resource names another hub of the cluster. `addressed` is this hub's name for the error
    /// message.
    ///
    /// # Errors
    /// 401003.
    pub fn check_token_hub(&self, addressed: &str, token: &str) -> Result<(), Refusal> {
        let meta = self.node.directory.meta();
        if meta.hubs.len() > 1
            && let Ok(token) = SasToken::parse(token)
            && meta
                .hub_named(token.host())
                .is_some_and(|id| id != self.scope.hub.id())
        {
            return Err(Refusal::token_of_another_hub(token.host(), addressed));
        }
        Ok(())
    }

    /// Returns the largest payload size that any hub allows, in bytes. This limits connections whose hub is not known
    /// yet.
    pub fn largest_payload(&self) -> usize {
        let meta = self.node.directory.meta();
        let key = DocumentKey::of::<MqttLimits>("");
        let payloads = meta.hubs.iter().map(|(id, hub)| {
            let limits = &hub.settings.configuration.limits;
            let plain = MqttLimits::resolve(meta.document(*id, &key), limits);
            let plain = plain.unwrap_or_default().max_message_bytes as usize;
            limits.max_payload_bytes().max(plain)
        });
        let largest = payloads.max();
        largest.unwrap_or_else(|| self.limits().max_payload_bytes())
    }

    pub(super) fn is_first_hub(&self) -> bool {
        self.node.directory.meta().hubs.keys().next() == Some(&self.scope.hub.id())
    }

    /// Returns whether the cluster has more than one hub.
    pub fn has_several_hubs(&self) -> bool {
        self.node.directory.meta().hubs.len() > 1
    }

    /// Returns the handle that serves a device which sent `host`. A pinned handle accepts any host of the cluster.
    pub(super) fn resolve_hub(&self, host: &str) -> Result<Edge, Refusal> {
        if !self.is_pinned {
            return self.named(host);
        }
        let meta = self.node.directory.meta();
        if !meta.hubs.contains_key(&self.scope.hub.id()) {
            return Err(self.unavailable_error());
        }
        meta.hub_named(host)
            .ok_or_else(|| Refusal::unknown_hub(host))?;
        Ok(self.clone())
    }

    pub(super) fn check_token_host(
        &self,
        host: &str,
        credential: &Credential,
    ) -> Result<(), Refusal> {
        match credential {
            Credential::Sas(token) => self.check_token_hub(host, token),
            _ => Ok(()),
        }
    }

    fn pinned_to(&self, meta: &MetaState, id: HubId) -> Option<Edge> {
        let name = &meta.hubs.get(&id)?.settings.configuration.name;
        Some(self.with_scope(self.node.directory.scope(id, name)?))
    }

    fn with_scope(&self, scope: Arc<HubScope>) -> Edge {
        Edge {
            node: Arc::clone(&self.node),
            scope,
            is_pinned: true,
            peer: self.peer,
            tls_suite: self.tls_suite,
        }
    }
}

/// Like [`is_node_address`], for a host that may be empty or have a port.
fn is_node_host(host: &str) -> bool {
    let name = host.split(':').next().unwrap_or_default();
    name.is_empty()
        || name.starts_with('[')
        || name.eq_ignore_ascii_case("localhost")
        || name.parse::<IpAddr>().is_ok()
        || host.parse::<IpAddr>().is_ok()
}

/// Returns whether `name` is `localhost` or an IP address, which clients of any hub may dial.
pub(super) fn is_node_address(name: &HubName) -> bool {
    name.as_str() == "localhost" || name.as_str().parse::<IpAddr>().is_ok()
}
