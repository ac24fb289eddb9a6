//! Passes work from the runtimes that serve clients to the consensus runtime in batches.
//!
//! Waking another thread costs more than handling a message. So each runtime collects its wake-ups, and a task on that
//! runtime forwards them together.

#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use parking_lot::Mutex;
use tokio::runtime::{Handle, Id};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::shared::Cluster;

/// Connects the write path of devices to the consensus runtime. Cheap to clone.
///
/// In a cluster without such a runtime, everything runs on the caller's runtime.
#[derive(Clone, Default)]
pub struct Handoff(Option<Arc<Runtimes>>);

struct Runtimes {
    consensus: Handle,
    stop: CancellationToken,
    /// The wakers that each runtime has collected. One [`Flush`] is scheduled per entry.
    pending: Mutex<HashMap<Id, Vec<Waker>>>,
}

/// Processes a runtime's batch when dropped, so that a runtime that shuts down loses no wake-up.
struct Flush {
    runtimes: Arc<Runtimes>,
    id: Id,
}

struct DeferredWaker {
    runtimes: Arc<Runtimes>,
    waker: Waker,
}

// === impl Handoff ===

impl Handoff {
    /// Creates a handle whose clones share their batches.
    pub fn new(cluster: &Cluster) -> Self {
        let shared = &cluster.shared;
        match &shared.consensus {
            Some(consensus) => Self::with_runtime(consensus.handle().clone(), shared.stop.clone()),
            None => Self::default(),
        }
    }

    fn with_runtime(consensus: Handle, stop: CancellationToken) -> Self {
        Self(Some(Arc::new(Runtimes {
            consensus,
            stop,
            pending: Mutex::default(),
        })))
    }

    /// Runs `task` on the consensus runtime. Returns `None` if it panics or the cluster stops. Dropping the future
    /// cancels the task.
    ///
    /// The task must not block, and the number of such tasks must not depend on the number of clients.
    pub async fn run<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> Option<T> {
        let Some(runtimes) = &self.0 else {
            return Some(task.await);
        };
        let task = runtimes.stop.child_token().run_until_cancelled_owned(task);
        AbortOnDropHandle::new(runtimes.consensus.spawn(task))
            .await
            .ok()?
    }

    /// Like [`mpsc::Receiver::poll_recv_many`], but a sender on another runtime wakes the receiver only when that
    /// runtime forwards its batch of wake-ups.
    pub fn poll_recv_many<T>(
        &self,
        cx: &mut Context<'_>,
        queue: &mut mpsc::Receiver<T>,
        buffer: &mut Vec<T>,
        limit: usize,
    ) -> Poll<usize> {
        let Some(runtimes) = &self.0 else {
            return queue.poll_recv_many(cx, buffer, limit);
        };
        let waker = Waker::from(Arc::new(DeferredWaker {
            runtimes: Arc::clone(runtimes),
            waker: cx.waker().clone(),
        }));
        queue.poll_recv_many(&mut Context::from_waker(&waker), buffer, limit)
    }
}

impl fmt::Debug for Handoff {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Handoff").finish_non_exhaustive()
    }
}

// === impl Runtimes ===

impl Runtimes {
    fn add_to_batch(self: &Arc<Self>, runtime: &Handle, waker: Waker) {
        let id = runtime.id();
        let mut pending = self.pending.lock();
        let is_scheduled = pending.contains_key(&id);
        pending.entry(id).or_default().push(waker);
        drop(pending);
        if !is_scheduled {
            let flush = Flush {
                runtimes: Arc::clone(self),
                id,
            };
            runtime.spawn(async move { drop(flush) });
        }
    }
}

impl Drop for Flush {
    fn drop(&mut self) {
        let wakers = self.runtimes.pending.lock().remove(&self.id);
        wakers.into_iter().flatten().for_each(Waker::wake);
    }
}

impl Wake for DeferredWaker {
    fn wake(self: Arc<Self>) {
        match Handle::try_current() {
            Ok(current) if current.id() != self.runtimes.consensus.id() => {
                self.runtimes.add_to_batch(&current, self.waker.clone());
            }
            _ => self.waker.wake_by_ref(),
        }
    }
}
