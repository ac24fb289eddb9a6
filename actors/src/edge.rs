//! The device side, at the node that holds a device's socket. The protocols call [`DeviceClient`].

mod device_stream;
mod link;
mod login;
mod method;
mod queue;
mod session;
mod telemetry;
mod trouble;
mod twin;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use roost_model::{ErrorCode, Limits, Timestamp};

use crate::node::Context;
use crate::node::settings::Settings;
use crate::wire::error::HubError;

pub use crate::node::Delivery;
pub use crate::node::admission::Turn;
pub use crate::node::device_stream::offer::{StreamOffer, StreamReply};
pub use crate::node::link::SendFailure;
pub use crate::node::method::{MethodReply, MethodRequest};
pub use crate::node::session::EdgeSession;
pub use crate::node::session::table::Sessions;
pub use crate::node::throttle::Throttled;
pub use crate::wire::credential::Credential;
pub use crate::wire::session::{Claim, CloseReason};
pub use session::AttachOptions;
pub use telemetry::OpenBatch;
pub use telemetry::Receipt;

/// A handle to the hub's device-side API on this node. Cheap to clone.
#[derive(Debug, Clone)]
pub struct DeviceClient {
    pub(crate) context: Arc<Context>,
}

impl DeviceClient {
    /// Returns whether `host` is a name or alias of the hub.
    pub fn is_hub(&self, host: &str) -> bool {
        self.context.is_hub(host)
    }

    /// The hub's current settings; none before the cluster is formed.
    pub fn settings(&self) -> Option<Settings> {
        self.context.settings()
    }

    /// Returns how long a connection should stay open while the node drains. Each connection calls this once, after the
    /// node has stopped accepting new ones.
    pub fn drain_delay(&self) -> Duration {
        let context = &self.context;
        let counted = context.node.sessions.load(Ordering::Relaxed);
        let sessions = counted.max(context.sessions.len());
        context
            .node
            .drain
            .next_delay(sessions, context.timings.drain)
    }

    /// Returns the upper bound of [`DeviceClient::drain_delay`].
    pub fn max_drain_delay(&self) -> Duration {
        self.context.timings.drain
    }

    /// The hub's current limits.
    pub fn limits(&self) -> Limits {
        self.context.limits()
    }

    /// Returns the longest time for which this node was paused or overloaded in the last second or two.
    pub fn recent_pause(&self) -> Duration {
        self.context.cluster.lateness().recent()
    }

    /// Returns whether this node has every change of the hub's settings that was made before it started.
    pub fn has_caught_up(&self) -> bool {
        self.context.cluster.has_caught_up()
    }

    /// Returns the current time on this node's clock.
    pub fn now(&self) -> Timestamp {
        self.context.cluster.clock().now()
    }
}

/// Closes the session if the leader reports it as superseded. The device must then reconnect.
fn close_if_superseded(session: &EdgeSession, error: &HubError) {
    if error.code() == ErrorCode::ConnectionForcefullyClosedOnNewConnection {
        session.close(CloseReason::Superseded);
    }
}
