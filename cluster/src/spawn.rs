//! Spawns tasks as boxed futures, which shortens the build.
//!
//! tokio's task code is compiled twice for each type of future that is spawned, but all boxed futures with the same
//! output have one type. Boxing costs an allocation, so the tasks that carry telemetry are spawned directly.

use futures::FutureExt as _;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;

/// Like [`tokio::spawn`], but boxes the future.
pub fn spawn_boxed<T: Send + 'static>(
    task: impl Future<Output = T> + Send + 'static,
) -> JoinHandle<T> {
    tokio::spawn(task.boxed())
}

/// Adds [`spawn_boxed()`] to the handle of a runtime.
pub trait SpawnBoxed {
    /// Like [`Handle::spawn`], but boxes the future.
    fn spawn_boxed<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<T>;
}

impl SpawnBoxed for Handle {
    fn spawn_boxed<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<T> {
        self.spawn(task.boxed())
    }
}
