//! A hub's role at this site, from this node's meta state.

use roost_model::document::{SiteRecord, SiteRole};

use crate::hub::Hub;

impl Hub {
    /// Returns the site's record.
    pub fn site(&self) -> SiteRecord {
        self.shared().meta_state().site(self.id())
    }

    /// Returns the site's role. Cheap enough for every request.
    pub fn site_role(&self) -> SiteRole {
        self.shared().meta_state().site_role(self.id())
    }

    /// Waits until `predicate` holds for the role, and returns it. Cancel-safe. Pends forever if the node stops.
    pub async fn wait_for_site_role(&self, predicate: impl Fn(SiteRole) -> bool) -> SiteRole {
        let mut meta = self.shared().meta_state.clone();
        loop {
            meta.mark_unchanged();
            let role = self.site_role();
            if predicate(role) {
                return role;
            }
            if meta.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }
}
