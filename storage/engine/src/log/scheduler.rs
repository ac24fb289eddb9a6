//! The log's interface to the runtime whose tasks append to it.

/// Lets the appends of many tasks share one fsync and one wake-up in each direction. See
/// [`LogStore::set_scheduler`](super::LogStore::set_scheduler).
pub trait LogScheduler: Send + Sync {
    /// Runs `job` once the tasks that are ready on the calling thread have been polled.
    fn defer(&self, job: LogJob);

    /// Runs `job` on the runtime. Called by the flusher thread; must not block.
    fn spawn(&self, job: LogJob);
}

/// Short, non-blocking work of the log. It runs when it is dropped, so a runtime that shuts down cannot lose it.
pub struct LogJob(Option<Box<dyn FnOnce() + Send>>);

impl LogJob {
    pub(super) fn new(work: impl FnOnce() + Send + 'static) -> LogJob {
        LogJob(Some(Box::new(work)))
    }
}

impl Drop for LogJob {
    fn drop(&mut self) {
        if let Some(work) = self.0.take() {
            work();
        }
    }
}

impl std::fmt::Debug for LogJob {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LogJob").finish_non_exhaustive()
    }
}
