//! Moves large batches of work off the async threads.

use roost_cluster::blocking;
use roost_model::ErrorCode;

use crate::wire::error::HubError;

/// Up to this many items are processed inline, because switching threads would cost as much as the work.
const MAX_INLINE_ITEMS: usize = 256;

/// Runs `work`, whose cost is proportional to `count`: inline if it is small, otherwise on a blocking thread.
///
/// # Errors
/// 500001 when the work panicked, or the node is stopping.
pub(crate) async fn run<T: Send + 'static>(
    count: usize,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, HubError> {
    if count <= MAX_INLINE_ITEMS {
        return Ok(work());
    }
    let result = blocking::run(work).await;
    result.map_err(|error| HubError::new(ErrorCode::ServerError, error.to_string()))
}

#[cfg(test)]
mod tests {
    use std::thread::{self, ThreadId};

    use super::*;

    async fn thread_for(count: usize) -> ThreadId {
        run(count, || thread::current().id()).await.unwrap()
    }

    #[tokio::test]
    async fn only_large_batches_are_offloaded() {
        let current_thread = thread::current().id();
        assert_eq!(thread_for(MAX_INLINE_ITEMS).await, current_thread);
        assert_ne!(thread_for(MAX_INLINE_ITEMS + 1).await, current_thread);
    }
}
