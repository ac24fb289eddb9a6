//! Why a connection through a tunnel failed.

use std::io;

/// Why a connection was not made, or did not come to its end.
#[derive(Debug, thiserror::Error)]
pub enum TunnelError {
    /// The agent's words.
    #[error("{0}")]
    Refused(String),
    #[error("the agent did not answer in time")]
    TimedOut,
    /// With the hub's reason, if it gave one.
    #[error("the tunnel has ended: {0}")]
    Ended(String),
    #[error("the connection was reset at the other end")]
    Reset,
    #[error("the local connection failed: {0}")]
    Local(io::Error),
}
