//! What a node tells its peers about its next start.

use bincode::{Decode, Encode};

use super::transport::LinkCertificates;

/// Reads this node's files for [`RestartReport::next`]. Blocks.
pub(crate) type RestartCheck = Box<dyn Fn() -> Result<LinkCertificates, String> + Send + Sync>;

#[derive(Debug, Encode, Decode)]
pub(crate) struct RestartReport {
    /// The certificates in use.
    pub(crate) current: Option<LinkCertificates>,
    /// The certificates that the node would start with, or why it would not start.
    pub(crate) next: Result<LinkCertificates, String>,
}
