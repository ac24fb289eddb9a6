use std::fmt::Debug;

use futures::future::BoxFuture;

/// A prepared, repeatable request to a hub.
pub(super) trait Request: Debug + Send {
    /// Sends the request and waits for the expected response.
    fn execute(&mut self) -> BoxFuture<'_, anyhow::Result<()>>;

    /// Deletes resources that would affect later measurements.
    fn clean_up(&mut self) -> BoxFuture<'_, anyhow::Result<()>> {
        Box::pin(async { Ok(()) })
    }
}

/// The size of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Size {
    Tenth,
    /// The maximum that the default limits allow.
    Full,
}

impl Size {
    pub(super) fn of(self, whole: usize) -> usize {
        match self {
            Self::Tenth => whole / 10,
            Self::Full => whole,
        }
    }
}
