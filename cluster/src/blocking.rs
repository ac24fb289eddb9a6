//! Runs blocking work off the async worker threads.

use std::any::Any;
use std::cell::Cell;
use std::io;
use std::marker::PhantomData;
use std::sync::LazyLock;
use std::time::Duration;

use tokio::runtime::{Builder, Handle, Runtime, RuntimeFlavor};
use tokio::task::JoinHandle;

/// At this niceness a thread gets a tenth of a normal thread's share of a busy core (`sched(7)`), and all of an idle
/// one.
const BACKGROUND_NICENESS: i32 = 10;

/// A runtime used only for its low-priority blocking pool. On Linux, niceness is per thread.
static BACKGROUND: LazyLock<io::Result<Runtime>> = LazyLock::new(|| {
    Builder::new_current_thread()
        .thread_name("background")
        .on_thread_start(|| {
            if let Err(error) = rustix::process::nice(BACKGROUND_NICENESS) {
                tracing::debug!(%error, "cannot lower the priority of bulk transfers");
            }
        })
        .build()
});

thread_local! {
    /// The simulated delay of each call, if blocking work runs inline on this thread.
    static IN_PLACE: Cell<Option<Duration>> = const { Cell::new(None) };
}

/// Work and its result without their types, so that tokio's task code is compiled once for all callers.
type Work = Box<dyn FnOnce() -> Output + Send>;
type Output = Box<dyn Any + Send>;

/// A guard that makes blocking work run inline on this thread, which keeps the simulation deterministic.
#[derive(Debug)]
pub struct InPlace {
    /// Ties the guard to the thread that created it.
    _thread: PhantomData<*const ()>,
}

/// Runs `work` on the blocking thread pool.
///
/// # Errors
/// When the work panicked, or the runtime is shutting down.
pub async fn run<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, io::Error> {
    if let Some(delay) = IN_PLACE.get() {
        if !delay.is_zero() {
            tokio::time::sleep(delay).await;
        }
        return Ok(work());
    }
    let task = spawn(&Handle::current(), erase(work));
    downcast(task.await.map_err(io::Error::other)?)
}

/// Like [`run`], but at a low priority, so that bulk copies do not delay acknowledgements to devices.
pub(crate) async fn run_in_background<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, io::Error> {
    if IN_PLACE.get().is_none()
        && let Ok(background) = &*BACKGROUND
    {
        return downcast(spawn(background.handle(), erase(work)).await?);
    }
    run(work).await
}

fn spawn(runtime: &Handle, work: Work) -> JoinHandle<Output> {
    runtime.spawn_blocking(work)
}

fn erase<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Work {
    Box::new(move || -> Output { Box::new(work()) })
}

fn downcast<T: 'static>(output: Output) -> Result<T, io::Error> {
    match output.downcast::<T>() {
        Ok(output) => Ok(*output),
        Err(_) => Err(io::Error::other("blocking work returned another type")),
    }
}

/// Simulates disk latency by delaying each later [`run`] by `delay`. Has no effect without an [`InPlace`] guard.
pub fn set_pace(delay: Duration) {
    if IN_PLACE.get().is_some() {
        IN_PLACE.set(Some(delay));
    }
}

/// Runs blocking work on the current thread, after handing its other tasks to another worker.
pub(crate) fn block_in_place<T>(work: impl FnOnce() -> T) -> T {
    // A single-threaded runtime, such as the simulation's, has no other worker.
    match Handle::try_current().map(|runtime| runtime.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(work),
        _ => work(),
    }
}

/// Returns whether this thread runs a simulation.
pub(crate) fn is_simulated() -> bool {
    IN_PLACE.get().is_some()
}

// === impl InPlace ===

impl InPlace {
    /// Runs blocking work in place on this thread from now on.
    pub fn enter() -> InPlace {
        IN_PLACE.set(Some(Duration::ZERO));
        InPlace {
            _thread: PhantomData,
        }
    }
}

impl Drop for InPlace {
    fn drop(&mut self) {
        IN_PLACE.set(None);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_work_in_the_background_has_a_lower_priority() {
        let niceness = || rustix::process::getpriority_process(None).unwrap();
        let normal = niceness();
        let lower = (normal + BACKGROUND_NICENESS).min(19);
        assert_eq!(run_in_background(niceness).await.unwrap(), lower);
        assert_eq!((niceness(), run(niceness).await.unwrap()), (normal, normal));
    }
}
