//! Acknowledgements, and their waiters.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::oneshot;

/// Counts down the acknowledgements of one batch.
#[derive(Debug)]
pub(super) struct Batch {
    remaining: AtomicUsize,
    done: Mutex<Option<oneshot::Sender<()>>>,
}

impl Batch {
    pub(super) fn new(size: usize) -> (Arc<Self>, oneshot::Receiver<()>) {
        let (sender, receiver) = oneshot::channel();
        let done = Mutex::new(Some(sender));
        (
            Arc::new(Self {
                remaining: AtomicUsize::new(size),
                done,
            }),
            receiver,
        )
    }

    fn acknowledge(&self) {
        if self.remaining.fetch_sub(1, Ordering::AcqRel) == 1
            && let Some(done) = self.done.lock().take()
        {
            let _ = done.send(());
        }
    }
}

/// The waiter for the acknowledgement of a packet id.
#[derive(Debug)]
pub(super) enum Waiter {
    Publish(oneshot::Sender<()>),
    Batch(Arc<Batch>),
    Subscribe(oneshot::Sender<Bytes>),
    Unsubscribe(oneshot::Sender<()>),
}

/// An acknowledgement from the broker.
#[derive(Debug)]
pub(super) enum AckKind {
    Publish,
    Subscribe(Bytes),
    Unsubscribe,
}

impl Waiter {
    /// Returns whether this packet counts against the publish window.
    pub(super) fn is_publish(&self) -> bool {
        matches!(self, Self::Publish(_) | Self::Batch(_))
    }

    /// Wakes the waiter. Returns `false` if the acknowledgement is of the wrong kind.
    pub(super) fn complete(self, ack: AckKind) -> bool {
        match (self, ack) {
            (Self::Publish(sender), AckKind::Publish)
            | (Self::Unsubscribe(sender), AckKind::Unsubscribe) => {
                let _ = sender.send(());
            }
            (Self::Batch(batch), AckKind::Publish) => batch.acknowledge(),
            (Self::Subscribe(sender), AckKind::Subscribe(codes)) => {
                let _ = sender.send(codes);
            }
            _ => return false,
        }
        true
    }
}
