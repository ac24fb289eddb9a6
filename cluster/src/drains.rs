//! A node's knowledge of which nodes are drained.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;

use parking_lot::Mutex;
use roost_model::NodeId;
use tokio::sync::watch;
use tokio::time::Instant;

#[derive(Debug, Default)]
pub(crate) struct Drains {
    /// Whether this node is drained.
    pub(crate) own: watch::Sender<bool>,
    /// Whether this node's listeners for devices, or connections to them, are open.
    pub(crate) serves_devices: AtomicBool,
    /// When each drained peer sent its last notice.
    pub(crate) notices: Mutex<BTreeMap<NodeId, Instant>>,
}
