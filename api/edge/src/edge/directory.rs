//! The hubs that an edge serves, by id.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::RwLock;
use roost_actors::Hubs;
use roost_cluster::MetaState;
use roost_model::{HubId, HubName};
use tokio::runtime::Handle;
use tokio::sync::watch;

use crate::scope::HubScope;

/// Creates a hub's scope (the edge's per-hub state) on first use, and removes it when the hub is deleted.
#[derive(Debug)]
pub(super) struct Directory {
    hubs: Hubs,
    meta: watch::Receiver<Arc<MetaState>>,
    scopes: Arc<RwLock<BTreeMap<HubId, Arc<HubScope>>>>,
    runtime: Handle,
}

impl Directory {
    pub(super) fn new(hubs: Hubs) -> Directory {
        Directory {
            meta: hubs.first().cluster_hub().cluster().meta(),
            hubs,
            scopes: Arc::default(),
            runtime: Handle::current(),
        }
    }

    pub(super) fn meta(&self) -> Arc<MetaState> {
        self.meta.borrow().clone()
    }

    /// Returns the scope of a hub under its current name, or `None` if its actors are not running on this node.
    pub(super) fn scope(&self, id: HubId, name: &HubName) -> Option<Arc<HubScope>> {
        if let Some(scope) = self.scopes.read().get(&id)
            && scope.name == *name
        {
            return Some(Arc::clone(scope));
        }
        let system = self.hubs.get(id)?;
        let scope = HubScope::new(&system, name.clone(), self.runtime.clone());
        if self.scopes.write().insert(id, Arc::clone(&scope)).is_none() {
            let scopes = Arc::downgrade(&self.scopes);
            let hub = scope.hub.clone();
            self.runtime.spawn(async move {
                hub.deleted().await;
                if let Some(scopes) = scopes.upgrade() {
                    scopes.write().remove(&id);
                }
            });
        }
        Some(scope)
    }
}
