use std::fmt::Debug;

use futures::future::BoxFuture;

/// A prepared, repeatable request to a hub.
pub(super) trait Request: Debug + Send {
    /// Sends the request and waits for the expected response.
    fn make(&mut self) -> BoxFuture<'_, anyhow::Result<()>>;

    /// Removes from the hub what would affect later measurements.
    fn clean_up(&mut self) -> BoxFuture<'_, anyhow::Result<()>> {
        Box::pin(async { Ok(()) })
    }
}

/// How much is asked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Size {
    Tenth,
    /// As much as the limits of a new hub allow.
    Whole,
}

impl Size {
    pub(super) fn of(self, whole: usize) -> usize {
        match self {
            Self::Tenth => whole / 10,
            Self::Whole => whole,
        }
    }
}
