//! The commands that the host, the code that drives the engine, can issue.

mod accept;
mod credit;
mod finish;
mod send;
mod settle;

pub use self::accept::Accept;
pub use self::send::SendError;

use thiserror::Error;

/// The link or session no longer exists. An [`Event`](super::Event) has reported this, or will on the next poll.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("the link or session is closed")]
pub struct Gone;
