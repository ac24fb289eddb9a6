//! The state that all requests share.

use std::fmt;
use std::sync::Arc;

use roost_edge::Edge;
use roost_model::pool::SharedPool;
use roost_monitor::Monitor;
use tokio_util::sync::CancellationToken;

use crate::body::BodyLimits;
use crate::request_counts::RequestCounts;
use crate::{Admin, HttpConfig, WebSocketTunnels};

/// The number of buffered imports that a listener holds for one hub. All hubs together may have twice as many.
const MAX_BUFFERED_IMPORTS: usize = 2;

/// The services behind the routes.
#[derive(Clone)]
pub struct HttpState {
    /// Manages device sessions and checks credentials.
    pub edge: Edge,
    /// Cluster administration.
    pub admin: Arc<dyn Admin>,
    /// The local sockets to which WebSockets are forwarded.
    pub tunnels: WebSocketTunnels,
}

impl fmt::Debug for HttpState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("HttpState")
            .field("tunnels", &self.tunnels)
            .finish_non_exhaustive()
    }
}

/// The state together with the settings that every request needs.
pub(crate) struct Shared {
    pub(crate) state: HttpState,
    pub(crate) body: BodyLimits,
    /// The slots for imports whose bodies are held in memory.
    pub(crate) buffered_imports: SharedPool,
    pub(crate) limited_requests: RequestCounts,
    pub(crate) monitor: Monitor,
    /// Fires when the server is to stop: long polls return, and streams end.
    pub(crate) shutdown: CancellationToken,
}

impl Shared {
    pub(crate) fn new(state: HttpState, config: &HttpConfig, shutdown: CancellationToken) -> Self {
        let body = BodyLimits {
            size: config.body_limit,
            time: config.request_timeout,
        };
        Shared {
            state,
            body,
            buffered_imports: SharedPool::new(MAX_BUFFERED_IMPORTS),
            limited_requests: RequestCounts::default(),
            monitor: Monitor::default(),
            shutdown,
        }
    }
}
