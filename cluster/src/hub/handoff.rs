//! Passes work between the runtimes of clients and the consensus runtime in batches.
//!
//! Waking another thread costs more than handling a message. So each runtime has one pending batch, which a task on
//! that runtime processes: it runs the callbacks that were sent there, and forwards the wake-ups that were made there.

#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::fmt;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use parking_lot::Mutex;
use roost_model::experiment;
use tokio::runtime::{Handle, Id};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::shared::Cluster;

/// Connects the write path of devices to the consensus runtime. Cheap to clone.
///
/// In a cluster without such a runtime, everything runs in place.
#[derive(Clone, Default)]
pub struct Handoff(Option<Arc<Runtimes>>);

/// The runtime on which a result is awaited.
#[derive(Debug)]
pub struct Caller(Option<Handle>);

struct Runtimes {
    consensus: Handle,
    stop: CancellationToken,
    /// Each entry has one scheduled [`Flush`].
    pending: Mutex<HashMap<Id, Batch>>,
}

#[derive(Default)]
struct Batch {
    wakers: Vec<Waker>,
    callbacks: Vec<Box<dyn FnOnce() + Send>>,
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
        let mut task = Box::pin(runtimes.stop.child_token().run_until_cancelled_owned(task));
        // The loop moves the task when the experiment's switch changes.
        loop {
            let was_on = is_on();
            let runtime = if was_on {
                runtimes.consensus.clone()
            } else {
                Handle::current()
            };
            let spawned = runtime.spawn(async move {
                let output = poll_fn(|cx| {
                    if is_on() == was_on {
                        task.as_mut().poll(cx).map(Some)
                    } else {
                        Poll::Ready(None)
                    }
                })
                .await;
                (output, task)
            });
            match AbortOnDropHandle::new(spawned).await.ok()? {
                (Some(output), _) => return output,
                (None, unfinished) => task = unfinished,
            }
        }
    }

    /// Like [`mpsc::Receiver::poll_recv_many`], but a sender on another runtime wakes the receiver only at the end of
    /// that runtime's current turn.
    pub fn poll_recv_many<T>(
        &self,
        cx: &mut Context<'_>,
        queue: &mut mpsc::Receiver<T>,
        buffer: &mut Vec<T>,
        limit: usize,
    ) -> Poll<usize> {
        let Some(runtimes) = self
            .0
            .as_ref()
            .filter(|_| is_on() && experiment!("EDGE_TURN", 1) != 0)
        else {
            return queue.poll_recv_many(cx, buffer, limit);
        };
        let waker = Waker::from(Arc::new(DeferredWaker {
            runtimes: Arc::clone(runtimes),
            waker: cx.waker().clone(),
        }));
        queue.poll_recv_many(&mut Context::from_waker(&waker), buffer, limit)
    }

    /// Calls `complete` for each item on its caller's runtime, and wakes each runtime at most once.
    pub fn complete_all<T: Send + 'static>(
        &self,
        mut items: Vec<T>,
        caller: fn(&T) -> &Caller,
        complete: fn(T),
    ) {
        let Some(runtimes) = self
            .0
            .as_ref()
            .filter(|_| experiment!("EDGE_COMPLETE", 1) != 0)
        else {
            return items.into_iter().for_each(complete);
        };
        while let Some(first) = items.first() {
            let runtime = caller(first).0.clone();
            let id = caller(first).id();
            let others = Vec::from_iter(items.extract_if(.., |item| caller(item).id() != id));
            let own = std::mem::replace(&mut items, others);
            let callback = move || own.into_iter().for_each(complete);
            match runtime {
                Some(runtime) => runtimes
                    .add_to_batch(&runtime, |batch| batch.callbacks.push(Box::new(callback))),
                None => callback(),
            }
        }
    }
}

fn is_on() -> bool {
    experiment!("EDGE_CONSENSUS", 1) != 0
}

impl fmt::Debug for Handoff {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Handoff").finish_non_exhaustive()
    }
}

// === impl Caller ===

impl Caller {
    /// Returns the runtime of the calling thread, which must keep running until the result arrives.
    pub fn current() -> Self {
        Self(Handle::try_current().ok())
    }

    fn id(&self) -> Option<Id> {
        self.0.as_ref().map(Handle::id)
    }
}

// === impl Runtimes ===

impl Runtimes {
    fn add_to_batch(self: &Arc<Self>, runtime: &Handle, add: impl FnOnce(&mut Batch)) {
        let id = runtime.id();
        let mut pending = self.pending.lock();
        let is_scheduled = pending.contains_key(&id);
        add(pending.entry(id).or_default());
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
        let Batch { wakers, callbacks } = self
            .runtimes
            .pending
            .lock()
            .remove(&self.id)
            .unwrap_or_default();
        if wakers.len() > 1 && experiment!("EDGE_ONE_WAKE", 1) != 0 {
            self.runtimes
                .consensus
                .spawn(async move { wakers.into_iter().for_each(Waker::wake) });
        } else {
            wakers.into_iter().for_each(Waker::wake);
        }
        for callback in callbacks {
            callback();
        }
    }
}

impl Wake for DeferredWaker {
    fn wake(self: Arc<Self>) {
        match Handle::try_current() {
            Ok(current) if current.id() != self.runtimes.consensus.id() => {
                self.runtimes
                    .add_to_batch(&current, |batch| batch.wakers.push(self.waker.clone()));
            }
            _ => self.waker.wake_by_ref(),
        }
    }
}
