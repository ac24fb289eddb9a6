//! A hub's role at this site, from this node's meta state.

use std::sync::atomic::Ordering;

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

    /// Returns whether this node has learnt since its start that its site's role is current.
    pub fn is_role_confirmed(&self) -> bool {
        self.local.is_role_confirmed.load(Ordering::Relaxed)
    }

    /// Records that the other site was not promoted while this node was down.
    pub fn confirm_role(&self) {
        self.local.is_role_confirmed.store(true, Ordering::Relaxed);
    }

    /// Returns whether this site is a primary whose standby may have been promoted while it was down.
    pub fn awaits_confirmation(&self) -> bool {
        !self.is_role_confirmed() && self.site_role().is_primary() && self.site().peer.is_some()
    }

    /// Says why this node stores nothing for the hub, if it [awaits confirmation](Self::awaits_confirmation).
    pub fn why_site_waits(&self) -> Option<String> {
        self.awaits_confirmation().then(|| {
            format!(
                "{} has started, and waits for its standby to say that it was not promoted: if you know that it was \
                 not, run `roost standby confirm`",
                self.label()
            )
        })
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
