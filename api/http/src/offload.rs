//! Moves work whose size a client controls off the thread that serves all requests.

use tokio::runtime::Handle;

use crate::error::ApiError;

/// Work on up to this many bytes takes some tenths of a millisecond at most, which is not worth another thread.
const SMALL: usize = 16 * 1024;

/// Runs `work` on about `bytes` of input: inline if that is small, and otherwise on a blocking thread.
pub(crate) async fn run<T: Send + 'static>(
    bytes: usize,
    work: impl FnOnce() -> Result<T, ApiError> + Send + 'static,
) -> Result<T, ApiError> {
    if bytes <= SMALL {
        return work();
    }
    always(work).await
}

/// Runs `work` on a blocking thread, for input of unknown size.
pub(crate) async fn always<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, ApiError> + Send + 'static,
) -> Result<T, ApiError> {
    let done = tokio::task::spawn_blocking(work).await;
    done.map_err(ApiError::internal)?
}

/// Like [`run`], for a future.
pub(crate) async fn wait<T: Send + 'static>(
    bytes: usize,
    work: impl Future<Output = Result<T, ApiError>> + Send + 'static,
) -> Result<T, ApiError> {
    if bytes <= SMALL {
        return work.await;
    }
    always_wait(work).await
}

/// Like [`always`], for a future.
pub(crate) async fn always_wait<T: Send + 'static>(
    work: impl Future<Output = Result<T, ApiError>> + Send + 'static,
) -> Result<T, ApiError> {
    let runtime = Handle::current();
    let done = tokio::task::spawn_blocking(move || runtime.block_on(work)).await;
    done.map_err(ApiError::internal)?
}

#[cfg(test)]
mod tests {
    use std::thread;

    use super::{SMALL, run, wait};

    #[tokio::test]
    async fn long_work_is_done_on_another_thread_and_short_work_in_place() {
        let own = thread::current().id();
        let of = async |bytes| run(bytes, || Ok(thread::current().id())).await.unwrap();
        assert_eq!(of(SMALL).await, own);
        assert_ne!(of(SMALL + 1).await, own);
        let of = async |bytes| {
            wait(bytes, async { Ok(thread::current().id()) })
                .await
                .unwrap()
        };
        assert_eq!(of(SMALL).await, own);
        assert_ne!(of(SMALL + 1).await, own);
    }
}
