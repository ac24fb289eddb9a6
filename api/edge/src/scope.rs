//! The edge's state for one hub.

use std::sync::Arc;

use parking_lot::RwLock;
use roost_actors::client::HubClient;
use roost_actors::{ActorSystem, DeviceClient};
use roost_cluster::Hub;
use roost_model::HubName;
use roost_model::memory::Buffer;
use tokio::runtime::Handle;

use crate::jwt::TokenCache;
use crate::metrics::HubMetrics;

/// The handles that all of a hub's sessions and requests share, grouped so that each needs only one pointer.
#[derive(Debug)]
pub(crate) struct HubScope {
    /// The hub's name when the scope was made. A renamed hub gets a new scope; open sessions keep the old one.
    pub(crate) name: HubName,
    pub(crate) hub: Hub,
    pub(crate) devices: DeviceClient,
    pub(crate) client: HubClient,
    /// The runtime on which hub tasks run. Protocols run on threads of their own.
    pub(crate) runtime: Handle,
    pub(crate) metrics: HubMetrics,
    pub(crate) tokens: RwLock<TokenCache>,
}

impl HubScope {
    pub(crate) fn new(system: &ActorSystem, name: HubName, runtime: Handle) -> Arc<HubScope> {
        let scope = Arc::new(HubScope {
            metrics: HubMetrics::new(name.as_str()),
            name,
            hub: system.cluster_hub().clone(),
            devices: system.devices(),
            client: system.hub(),
            tokens: RwLock::default(),
            runtime,
        });
        Buffer::VerifiedTokens.track(&scope, |scope| scope.tokens.read().bytes());
        scope
    }
}
