//! The state of provisioning at one node.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use roost_edge::Edge;
use roost_model::{HubId, HubName};

use crate::id::Id;
use crate::settings::ConfiguredAliases;
use crate::webhook::Webhook;

/// Maximum number of concurrent operations per hub and node. Others stay stored until they are resumed.
const MAX_RUNNING: usize = 512;

#[derive(Debug, Default)]
pub(crate) struct Service {
    webhook: Option<Arc<dyn Webhook>>,
    /// The ids of the operations that run here, by hub.
    running: Mutex<BTreeMap<HubId, BTreeSet<String>>>,
}

/// A guard that marks an operation as running on this node.
#[derive(Debug)]
pub(crate) struct Running {
    service: Arc<Service>,
    hub: HubId,
    key: String,
}

/// Attaches the provisioning state and webhook client to a node's edge. Call it before the edge is cloned.
#[must_use]
pub fn with_webhook(edge: Edge, webhook: Arc<dyn Webhook>) -> Edge {
    let service = Service {
        webhook: Some(webhook),
        ..Service::default()
    };
    edge.with_extension(Arc::new(service))
        .with_extension(Arc::new(crate::catalog::Cache::default()))
}

/// Tells provisioning which aliases of the first hub are in the node's configuration file. Call it before the edge is
/// cloned.
#[must_use]
pub fn with_configured_aliases(edge: Edge, aliases: Vec<HubName>) -> Edge {
    edge.with_extension(Arc::new(ConfiguredAliases(aliases)))
}

impl Service {
    /// Returns the edge's provisioning state. Without [`with_webhook`], devices can register but no webhooks are
    /// called.
    pub(crate) fn of(edge: &Edge) -> Arc<Service> {
        edge.extension().unwrap_or_default()
    }

    pub(crate) fn webhook(&self) -> Option<&dyn Webhook> {
        self.webhook.as_deref()
    }

    /// Marks an operation as running. Returns `None` if it already is, or the limit is reached.
    pub(crate) fn claim(self: Arc<Self>, edge: &Edge, id: &Id) -> Option<Running> {
        let hub = edge.cluster_hub().id();
        let key = id.key();
        let mut running = self.running.lock();
        let ids = running.entry(hub).or_default();
        let is_claimed = ids.len() < MAX_RUNNING && ids.insert(key.clone());
        drop(running);
        is_claimed.then(|| Running {
            service: self,
            hub,
            key,
        })
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let mut running = self.service.running.lock();
        if let Some(ids) = running.get_mut(&self.hub) {
            ids.remove(&self.key);
            if ids.is_empty() {
                running.remove(&self.hub);
            }
        }
    }
}
