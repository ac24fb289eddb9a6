//! The state that all AMQP connections of a node share.

use std::sync::Arc;

use roost_edge::Edge;
use tokio::sync::Mutex;

use crate::budget::Budget;
use crate::config::AmqpConfig;
use crate::engine::EngineConfig;

#[derive(Debug)]
pub(crate) struct Context {
    pub(crate) edge: Edge,
    pub(crate) config: AmqpConfig,
    pub(crate) engine: Arc<EngineConfig>,
    pub(crate) budget: Arc<Budget>,
    /// Lets one connection at a time process a burst of device attaches. When a node fails, hundreds of gateways
    /// reconnect with a thousand devices each, and would otherwise starve the other connections.
    pub(crate) attach_burst: Arc<Mutex<()>>,
}

impl Context {
    pub(crate) fn new(config: AmqpConfig, edge: Edge) -> Context {
        let mut engine = EngineConfig::new(edge.hub().as_str());
        engine.idle_timeout = config.idle_timeout;
        engine.handshake_timeout = config.handshake_timeout;
        engine.max_links = config.max_links;
        Context {
            edge,
            config,
            engine: Arc::new(engine),
            budget: Arc::default(),
            attach_burst: Arc::default(),
        }
    }
}
