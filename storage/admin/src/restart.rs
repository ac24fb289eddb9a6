//! The field `restarts` of the cluster's status.

use serde::{Deserialize, Serialize};

/// Whether a node would start and reconnect after a restart.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestartStatus {
    pub node: u64,
    /// Why it would not.
    pub obstacle: Option<String>,
}
