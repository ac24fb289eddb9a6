//! Determines which hub a connection belongs to.
//!
//! The first token, password or device link binds a connection to a hub permanently, before the credential is verified.
//! Grants, sessions and checks in flight therefore never belong to two hubs.

use roost_edge::{Edge, Refusal};
use roost_model::limits::MAX_HOST_CHARS;
use roost_model::{ErrorCode, SymmetricKey};

use super::{Connection, Done};
use crate::{address, error};

impl Connection {
    /// Returns the value of the log field `hub`, or `None` until the connection is bound.
    pub(super) fn hub_label(&self) -> Option<&str> {
        self.is_bound.then(|| self.edge.hub_label())
    }

    /// Records the client's host name, which selects the hub unless a credential names another.
    pub(super) fn set_host(&mut self, host: String) {
        if host.is_empty() || host.len() > MAX_HOST_CHARS + ":65535".len() {
            return;
        }
        if !self.is_bound
            && let Ok(edge) = self.edge.named(&host)
        {
            self.edge = edge;
        }
        self.host = host;
    }

    /// Records the host name from the `open` frame. Closes the connection if its SASL password was for another hub.
    pub(super) fn set_host_from_open(&mut self, host: String) {
        self.set_host(host);
        if let Err(refusal) = self.check_same_hub(&self.host) {
            self.close(error::error(&refusal));
        }
    }

    /// Binds the connection to the hub in a token's resource.
    ///
    /// # Errors
    /// 401001 if there is no such hub, 401003 if the connection is for another one, 401002 if the hub's IP filter
    /// excludes the client, 503001 if this site is not the hub's primary.
    pub(super) fn bind_by_token(&mut self, token: &str) -> Result<(), Refusal> {
        if self.is_bound {
            self.edge.check_primary()?;
            self.edge.check_peer_of_any_kind()?;
            return self.edge.check_token_hub(self.edge.hub_label(), token);
        }
        match self.edge.for_request(&self.host, Some(token)) {
            Ok(edge) => self.bind(edge),
            // The cluster has not formed yet, so a device's token waits for the first hub.
            Err(_) if self.edge.all_hubs().is_empty() => self.bind(self.edge.clone()),
            Err(refusal) => return Err(refusal),
        }
        self.edge.check_primary()?;
        self.edge.check_peer_of_any_kind()
    }

    /// Binds a connection that presented a raw policy key, which names no resource. Uses the hub of the client's host
    /// name, or else the hub that has the key.
    pub(super) fn bind_by_key(&mut self, policy: &str, key: &SymmetricKey) {
        let fingerprint = key.fingerprint();
        let has_key = |edge: &Edge| {
            let policy = edge.client().policy(policy);
            policy.is_some_and(|policy| {
                policy
                    .keys()
                    .map(SymmetricKey::fingerprint)
                    .contains(&fingerprint)
            })
        };
        let edge = self.edge.named_exclusively(&self.host).or_else(|| {
            let dialed = std::iter::once(self.edge.clone());
            dialed.chain(self.edge.all_hubs()).find(has_key)
        });
        self.bind(edge.unwrap_or_else(|| self.edge.clone()));
    }

    /// Binds an unbound connection to the hub named in a link address. This serves devices that have only a
    /// certificate.
    pub(super) fn bind_by_address(&mut self, address: &str) {
        if !self.is_bound {
            let named = self.edge.named(address::host(address));
            self.bind(named.unwrap_or_else(|_| self.edge.clone()));
        }
    }

    /// Fails if `host` names a hub other than the one the connection is bound to.
    pub(super) fn check_same_hub(&self, host: &str) -> Result<(), Refusal> {
        match self.edge.named_exclusively(host) {
            Some(other)
                if self.is_bound && other.cluster_hub().id() != self.edge.cluster_hub().id() =>
            {
                let bound = self.edge.hub_label();
                let other = other.hub_label();
                let reason = format!(
                    "the connection's credentials are for another hub: {bound:?}, not {other:?}"
                );
                Err(Refusal::new(ErrorCode::IotHubUnauthorized, reason))
            }
            _ => Ok(()),
        }
    }

    fn bind(&mut self, edge: Edge) {
        self.edge = edge.clone();
        self.is_bound = true;
        self.budget_share.bind(edge.cluster_hub().id());
        self.drop_at_failover(edge.clone());
        self.start_work(async move { Done::HubDeleted(edge.deleted().await) });
    }
}
