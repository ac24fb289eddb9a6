//! Provides a read view of a replica as of a given log entry, while the replica continues to apply later ones.

use std::cmp::Ordering;
use std::sync::Arc;
use std::sync::Weak;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::Duration;

use parking_lot::Mutex;

use crate::error::PartitionError;
use crate::position::{Payload, Position};
use crate::read_view::ReadView;

/// Waiters for a read view at one log index. `apply` splits its batch after that entry.
#[derive(Debug, Default)]
pub(crate) struct IndexWaiters {
    waiters: Mutex<Vec<Waiter>>,
}

#[derive(Debug)]
struct Waiter {
    index: u64,
    view: SyncSender<ReadView>,
    /// A weak reference that can no longer be upgraded once the waiter has given up.
    alive: Weak<()>,
}

/// The receiving end of a waiter.
#[derive(Debug)]
pub(crate) struct AwaitedView {
    view: Receiver<ReadView>,
    _alive: Arc<()>,
}

impl AwaitedView {
    /// Returns the view, if its entry has been applied.
    pub(crate) fn take(self) -> Option<ReadView> {
        self.view.try_recv().ok()
    }

    /// Waits up to `timeout` for the view, blocking the thread.
    pub(crate) fn wait(self, timeout: Duration) -> Option<ReadView> {
        self.view.recv_timeout(timeout).ok()
    }
}

impl IndexWaiters {
    /// Requests a view as of the entry `index`. `None` when later entries were applied already.
    pub(crate) fn await_view(
        &self,
        index: u64,
        open_view: impl FnOnce() -> Result<ReadView, PartitionError>,
    ) -> Result<Option<AwaitedView>, PartitionError> {
        // `apply` takes this lock after each write, so no entry is missed between the check and the
        // registration.
        let mut waiters = self.waiters.lock();
        let current = open_view()?;
        let applied = current.applied().position.map_or(0, |last| last.index);
        let alive = Arc::new(());
        let (sender, view) = sync_channel(1);
        match applied.cmp(&index) {
            Ordering::Greater => return Ok(None),
            // Cannot fail, because the channel is empty.
            Ordering::Equal => drop(sender.try_send(current)),
            Ordering::Less => {
                waiters.retain(|waiter| waiter.alive.strong_count() > 0);
                waiters.push(Waiter {
                    index,
                    view: sender,
                    alive: Arc::downgrade(&alive),
                });
            }
        }
        Ok(Some(AwaitedView {
            view,
            _alive: alive,
        }))
    }

    /// Returns where to split `entries` so that the first awaited one ends a write, unless it is already last.
    pub(crate) fn split_point(&self, entries: &[(Position, Payload)]) -> Option<usize> {
        let waiters = self.waiters.lock();
        let awaited = |at: &Position| waiters.iter().any(|waiter| waiter.index == at.index);
        let split = 1 + entries.iter().position(|(at, _)| awaited(at))?;
        (split < entries.len()).then_some(split)
    }

    /// Sends a view to the waiters for `index`, the entry that was just applied.
    pub(crate) fn notify_applied(
        &self,
        index: u64,
        open_view: impl Fn() -> Result<ReadView, PartitionError>,
    ) {
        self.waiters.lock().retain(|waiter| {
            if waiter.index == index
                && let Ok(view) = open_view()
            {
                // Fails only if the waiter has given up.
                let _ = waiter.view.try_send(view);
            }
            waiter.index > index
        });
    }

    #[cfg(test)]
    pub(crate) fn is_awaited(&self) -> bool {
        !self.waiters.lock().is_empty()
    }
}
