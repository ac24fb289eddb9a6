//! A node's knowledge of which nodes are drained.

use std::collections::BTreeMap;

use bincode::{Decode, Encode};
use parking_lot::Mutex;
use roost_model::NodeId;
use tokio::sync::watch;
use tokio::time::Instant;

/// The state of a node's client listeners.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub enum ListenerState {
    #[default]
    Closed,
    Listening,
    /// They are about to close, or connections to them are still open.
    Closing,
}

#[derive(Debug, Default)]
pub(crate) struct Drains {
    /// Whether this node is drained.
    pub(crate) own: watch::Sender<bool>,
    pub(crate) listeners: Mutex<ListenerState>,
    /// When each drained peer sent its last notice.
    pub(crate) notices: Mutex<BTreeMap<NodeId, Instant>>,
}
