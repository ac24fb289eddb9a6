//! Keeps clients away from a site that is not its hub's primary.

use super::Edge;
use crate::refusal::Refusal;

impl Edge {
    /// Returns whether this site serves the hub's clients.
    pub fn is_primary(&self) -> bool {
        self.cluster_hub().site_role().is_primary()
    }

    /// Refuses a client unless this site is the hub's primary. Call it before any other check: a standby may lack the
    /// newest devices, keys and settings, and SDKs give up after 401 or 404.
    ///
    /// # Errors
    /// 503001.
    pub fn check_primary(&self) -> Result<(), Refusal> {
        match self.cluster_hub().site_role().refusal() {
            Some(reason) => Err(Refusal::not_primary(reason)),
            None => Ok(()),
        }
    }

    /// Resolves once this site is not the hub's primary, with the refusal for its clients. Cancel-safe.
    pub async fn left_primary(&self) -> Refusal {
        let role = self
            .cluster_hub()
            .wait_for_site_role(|role| !role.is_primary())
            .await;
        Refusal::not_primary(role.refusal().unwrap_or_default())
    }
}
