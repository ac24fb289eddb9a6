//! Passes incoming hub calls and streams, in order, from the consensus threads to the runtime that serves the hubs.

use std::panic::{AssertUnwindSafe, catch_unwind};

use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::sync::mpsc::error::TrySendError;

/// Maximum queued messages. Per-peer flow control bounds their total size.
const CAPACITY: usize = 1 << 18;
/// The number of messages dispatched before the task yields.
const BATCH: usize = 1024;

/// A bounded queue with one task that empties it. The task ends when the queue is dropped.
pub(super) struct HubQueue<T>(mpsc::Sender<T>);

/// Dispatches one message, and logs a panic instead of ending the calling task.
pub(super) fn catch_panic(dispatch: impl FnOnce()) {
    if catch_unwind(AssertUnwindSafe(dispatch)).is_err() {
        tracing::error!("dispatching a message of another node has panicked");
    }
}

impl<T: Send + 'static> HubQueue<T> {
    pub(super) fn start(runtime: &Handle, dispatch: impl Fn(T) + Send + 'static) -> HubQueue<T> {
        let (queue, mut receiver) = mpsc::channel(CAPACITY);
        runtime.spawn(async move {
            let mut batch = Vec::new();
            while receiver.recv_many(&mut batch, BATCH).await > 0 {
                let is_full = batch.len() == BATCH;
                for message in batch.drain(..) {
                    catch_panic(|| dispatch(message));
                }
                if is_full {
                    tokio::task::yield_now().await;
                }
            }
        });
        HubQueue(queue)
    }

    /// Enqueues the message, or returns it if the queue is full.
    pub(super) fn push(&self, message: T) -> Option<T> {
        self.0.try_send(message).err().map(TrySendError::into_inner)
    }
}
