//! Work on many things at once, kept off threads that serve others.

use roost_cluster::blocking;
use roost_model::ErrorCode;

use crate::wire::error::HubError;

/// So many are worked on where the caller runs: a hop to another thread takes as long.
const FEW: usize = 256;

/// Does work that takes time in proportion to `count`, on a thread of its own if there are many.
///
/// # Errors
/// 500001 when the work panicked, or the node is stopping.
pub(crate) async fn run<T: Send + 'static>(
    count: usize,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, HubError> {
    if count <= FEW {
        return Ok(work());
    }
    let done = blocking::run(work).await;
    done.map_err(|error| HubError::new(ErrorCode::ServerError, error.to_string()))
}

#[cfg(test)]
mod tests {
    use std::thread::{self, ThreadId};

    use super::*;

    async fn thread_for(count: usize) -> ThreadId {
        run(count, || thread::current().id()).await.unwrap()
    }

    #[tokio::test]
    async fn only_work_on_many_things_leaves_the_callers_thread() {
        let here = thread::current().id();
        assert_eq!(thread_for(FEW).await, here);
        assert_ne!(thread_for(FEW + 1).await, here);
    }
}
