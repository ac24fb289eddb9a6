//! Snapshots of the hub's settings, and a cache of the trust store built from its CAs.

use std::ops::Deref;
use std::sync::Arc;

use parking_lot::Mutex;
use roost_cluster::{HubSettings, MetaState};
use roost_model::{Grant, HubId, TrustStore};

/// The settings at one point of the meta group's log. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Settings {
    meta: Arc<MetaState>,
    hub: HubId,
}

/// Caches the trust store of the newest settings seen.
#[derive(Debug, Default)]
pub(crate) struct TrustCache {
    latest: Mutex<Option<(u64, Arc<TrustStore>)>>,
}

// === impl Settings ===

impl Settings {
    /// Returns `None` before the cluster is formed, and once the hub is deleted.
    pub(crate) fn of(meta: Arc<MetaState>, hub: HubId) -> Option<Settings> {
        meta.hubs
            .contains_key(&hub)
            .then_some(Settings { meta, hub })
    }

    /// Returns whether `grant` is still valid under these settings.
    pub(crate) fn grants(&self, grant: &Grant, trust: &TrustStore) -> bool {
        grant.holds(&self.policies, trust)
    }
}

impl Deref for Settings {
    type Target = HubSettings;

    fn deref(&self) -> &HubSettings {
        // The constructor checked that the hub exists, and the snapshot is immutable.
        &self.meta.hubs[&self.hub].settings
    }
}

// === impl TrustCache ===

impl TrustCache {
    /// The trust store for these settings. Only that of the newest revision is cached.
    pub(crate) fn of(&self, settings: &HubSettings) -> Arc<TrustStore> {
        let mut latest = self.latest.lock();
        match &*latest {
            Some((revision, store)) if *revision == settings.revision => Arc::clone(store),
            other => {
                let is_newer = other
                    .as_ref()
                    .is_none_or(|(cached, _)| *cached < settings.revision);
                let store = Arc::new(TrustStore::new(settings.authorities.values()));
                if is_newer {
                    *latest = Some((settings.revision, Arc::clone(&store)));
                }
                store
            }
        }
    }
}
