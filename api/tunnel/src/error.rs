//! The error type for tunnelled connections.

use std::io;

/// An error in opening or using a tunnelled connection.
#[derive(Debug, thiserror::Error)]
pub enum TunnelError {
    /// The agent refused the connection, with this reason.
    #[error("{0}")]
    Refused(String),
    #[error("the agent did not answer in time")]
    TimedOut,
    /// The tunnel closed. Carries the hub's reason, if any.
    #[error("the tunnel has ended: {0}")]
    Ended(String),
    #[error("the connection was reset at the other end")]
    Reset,
    #[error("the local connection failed: {0}")]
    Local(io::Error),
}
