//! Authorizes a request again after its body has arrived.

use roost_model::SharedAccessPolicy;

use super::Edge;
use super::principal::Principal;
use crate::refusal::Refusal;

impl Edge {
    /// Gives `principal` the permissions that its credential has now. Unlike [`Edge::revalidate`], it accepts the
    /// cluster key too, and does not apply the IP filter. Token expiry is ignored.
    ///
    /// # Errors
    /// 401003 when the credential is no longer valid or lacks a needed action, 401001 when the hub was deleted.
    pub fn reauthorize(&self, principal: &mut Principal) -> Result<(), Refusal> {
        let is_signer = |policy: &SharedAccessPolicy| {
            let mut keys = policy.keys().into_iter();
            policy.name == principal.policy && keys.any(|key| key.fingerprint() == principal.key)
        };
        let meta = self.node.directory.meta();
        if principal.permissions.is_empty() && meta.cluster_key.as_ref().is_some_and(is_signer) {
            return Ok(());
        }
        principal.permissions = self.current_permissions(principal)?;
        Ok(())
    }
}
