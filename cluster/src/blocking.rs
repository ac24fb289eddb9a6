//! Work that blocks, kept off the threads that everything else runs on.

use std::cell::Cell;
use std::io;
use std::marker::PhantomData;
use std::sync::LazyLock;
use std::time::Duration;

use tokio::runtime::{Builder, Handle, Runtime, RuntimeFlavor};

/// Such a thread gets a tenth of what another one gets of a busy core (`sched(7)`), and all of an idle one.
const BACKGROUND_NICENESS: i32 = 10;

/// Only its threads for blocking work are used. On Linux each thread has a niceness of its own.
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
    /// How long such work takes on this thread, if it is done in place.
    static IN_PLACE: Cell<Option<Duration>> = const { Cell::new(None) };
}

/// While it lives, work that blocks is done in place on this thread. A simulator says so, whose one
/// thread has the order of everything in its hands.
#[derive(Debug)]
pub struct InPlace {
    /// Is about the thread that made it.
    _thread: PhantomData<*const ()>,
}

/// Does work that blocks, on a thread that is there for it.
///
/// # Errors
/// When the work panicked, or the runtime is shutting down.
pub async fn run<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, io::Error> {
    if let Some(pace) = IN_PLACE.get() {
        if !pace.is_zero() {
            tokio::time::sleep(pace).await;
        }
        return Ok(work());
    }
    tokio::task::spawn_blocking(work)
        .await
        .map_err(io::Error::other)
}

/// As [`run`], for a piece of a long copy: devices that wait for an acknowledgement get the processors first.
pub(crate) async fn run_in_background<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, io::Error> {
    if IN_PLACE.get().is_none()
        && let Ok(background) = &*BACKGROUND
    {
        return Ok(background.spawn_blocking(work).await?);
    }
    run(work).await
}

/// Has work that [`run`] is asked for begin so much later from now on, in the runtime's time, where it is
/// done in place: a simulated disk takes its time.
pub fn set_pace(pace: Duration) {
    if IN_PLACE.get().is_some() {
        IN_PLACE.set(Some(pace));
    }
}

/// Does work that blocks on the thread that runs this task, which gives its other tasks away first.
pub(crate) fn here<T>(work: impl FnOnce() -> T) -> T {
    // A runtime of one thread, as the simulation's, has no other to give them to.
    match Handle::try_current().map(|runtime| runtime.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(work),
        _ => work(),
    }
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
        let usual = niceness();
        let lower = (usual + BACKGROUND_NICENESS).min(19);
        assert_eq!(run_in_background(niceness).await.unwrap(), lower);
        assert_eq!((niceness(), run(niceness).await.unwrap()), (usual, usual));
    }
}
