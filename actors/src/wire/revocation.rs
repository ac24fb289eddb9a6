//! Requests that apply a change of the hub's settings.

use bincode::{Decode, Encode};

/// Waits until a node has applied a revision of the settings.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct AwaitRevision {
    pub(crate) revision: u64,
}

/// Ends the sessions of a partition that the settings of this revision, or later ones, do not grant.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct RevalidateSessions {
    pub(crate) revision: u64,
}
