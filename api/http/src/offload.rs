//! Runs work on large client input on a blocking thread, so that it cannot stall the thread that serves requests.

use tokio::runtime::Handle;

use crate::error::ApiError;

/// Input up to this size is processed inline. That takes a fraction of a millisecond, too little to justify another
/// thread.
const MAX_INLINE_BYTES: usize = 16 * 1024;

/// Runs `work` on about `bytes` of input: inline if that is small, and otherwise on a blocking thread.
pub(crate) async fn run<T: Send + 'static>(
    bytes: usize,
    work: impl FnOnce() -> Result<T, ApiError> + Send + 'static,
) -> Result<T, ApiError> {
    if bytes <= MAX_INLINE_BYTES {
        return work();
    }
    always(work).await
}

/// Runs `work` on a blocking thread, for input of unknown size.
pub(crate) async fn always<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, ApiError> + Send + 'static,
) -> Result<T, ApiError> {
    let result = tokio::task::spawn_blocking(work).await;
    result.map_err(ApiError::internal)?
}

/// Like [`run`], for a future.
pub(crate) async fn run_async<T: Send + 'static>(
    bytes: usize,
    work: impl Future<Output = Result<T, ApiError>> + Send + 'static,
) -> Result<T, ApiError> {
    if bytes <= MAX_INLINE_BYTES {
        return work.await;
    }
    always_async(work).await
}

/// Like [`always`], for a future.
pub(crate) async fn always_async<T: Send + 'static>(
    work: impl Future<Output = Result<T, ApiError>> + Send + 'static,
) -> Result<T, ApiError> {
    let runtime = Handle::current();
    let result = tokio::task::spawn_blocking(move || runtime.block_on(work)).await;
    result.map_err(ApiError::internal)?
}

#[cfg(test)]
mod tests {
    use std::thread;

    use super::{MAX_INLINE_BYTES, run, run_async};

    #[tokio::test]
    async fn large_inputs_are_offloaded_and_small_ones_run_inline() {
        let caller = thread::current().id();
        let thread_for = async |bytes| run(bytes, || Ok(thread::current().id())).await.unwrap();
        assert_eq!(thread_for(MAX_INLINE_BYTES).await, caller);
        assert_ne!(thread_for(MAX_INLINE_BYTES + 1).await, caller);
        let thread_for = async |bytes| {
            run_async(bytes, async { Ok(thread::current().id()) })
                .await
                .unwrap()
        };
        assert_eq!(thread_for(MAX_INLINE_BYTES).await, caller);
        assert_ne!(thread_for(MAX_INLINE_BYTES + 1).await, caller);
    }
}
