//! A hub's own server certificate, and the names for which it may be presented.

use std::sync::Arc;

use roost_cluster::HubCertificate;
use roost_model::{ErrorCode, HubName};

use super::Edge;
use super::select::is_node_address;
use crate::refusal::Refusal;
use crate::tls::{CertificateSummary, HubIdentity, ServerTls};

impl Edge {
    /// Sets the listeners' TLS state, and makes it present the hubs' own certificates by SNI.
    #[must_use]
    pub fn presenting(mut self, tls: ServerTls) -> Edge {
        let meta = self.cluster_hub().cluster().meta();
        self.runtime().spawn(tls.clone().follow_hubs(meta));
        Arc::make_mut(&mut self.node).tls = Some(tls);
        self
    }

    /// Returns the TLS state that was given to [`Edge::presenting`].
    pub fn server_tls(&self) -> Option<&ServerTls> {
        self.node.tls.as_ref()
    }

    /// The hub's own certificate, if it has one.
    pub fn certificate(&self) -> Option<CertificateSummary> {
        let meta = self.node.directory.meta();
        let stored = meta.certificates.get(&self.cluster_hub().id())?;
        Some(HubIdentity::parse(stored).ok()?.summary())
    }

    /// Returns the hub's own certificate, or else this node's.
    pub fn served_certificate(&self) -> Option<CertificateSummary> {
        self.certificate()
            .or_else(|| self.node.tls.as_ref()?.summary())
    }

    /// Returns why a client that dials the hub's name would refuse the certificate that this node presents.
    pub fn certificate_problem(&self) -> Option<String> {
        let tls = self.node.tls.as_ref()?;
        tls.problem_for(self.hub().as_str(), self.now())
    }

    /// Validates a certificate before it is installed for the hub.
    ///
    /// # Errors
    /// 400004 if it is too long, unreadable, not currently valid, not for this hub, or does not match its key.
    pub fn check_certificate(
        &self,
        certificate: &HubCertificate,
    ) -> Result<CertificateSummary, Refusal> {
        let settings = self
            .scope
            .devices
            .settings()
            .ok_or_else(|| self.unavailable_error())?;
        let checked = HubIdentity::parse(certificate).and_then(|identity| {
            let owns_name = !(self.is_first_hub() && self.has_several_hubs());
            let is_shared = |host: &HubName| {
                self.is_shared_host(host) && !(owns_name && *host == settings.configuration.name)
            };
            identity.check(&settings.configuration, is_shared, self.now())?;
            Ok(identity.summary())
        });
        checked.map_err(|error| Refusal::new(ErrorCode::ArgumentInvalid, error.to_string()))
    }

    /// Returns whether the hub's owner may rename it to `name`. The name selects certificates and tokens, so only the
    /// operator may assign one that other hubs' clients might dial, and only to a new hub.
    pub fn may_rename_to(&self, name: &HubName) -> bool {
        !self.has_several_hubs() || *name == self.hub() || !self.is_shared_host(name)
    }

    fn is_shared_host(&self, host: &HubName) -> bool {
        let tls = self.node.tls.as_ref();
        is_node_address(host) || tls.is_some_and(|tls| tls.is_valid_for(host.as_str()))
    }
}
