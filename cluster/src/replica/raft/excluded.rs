//! The error of the checks that precede votes and replication.

use std::io;

use crate::net::peer_call::PeerCallError;

/// Why a peer is excluded from elections and replication.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Excluded {
    #[error("its log and this one contradict each other at entry {0}")]
    Contradiction(u64),
    #[error("it has entry {0}, which this leader lacks")]
    Ahead(u64),
    #[error("this node's data folder is empty or older than what it has acknowledged")]
    Outdated,
    #[error(transparent)]
    Call(#[from] PeerCallError),
    #[error(transparent)]
    Io(#[from] io::Error),
}
