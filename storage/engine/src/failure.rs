//! The first fatal error of a store, and the tasks that wait for one.

use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, Waker};

use parking_lot::Mutex;

use crate::error::EngineError;

/// A store's fatal error. It is never cleared: after a failed write or fsync the disk's contents are unknown,
/// and damaged rows stay damaged.
#[derive(Default)]
pub(crate) struct Failure {
    error: OnceLock<EngineError>,
    wakers: Mutex<Vec<Waker>>,
    note_damage: OnceLock<Box<DamageHandler>>,
}

/// Takes the message of a read that has found damage. Returns `None` if that cannot be repaired.
type DamageHandler = dyn Fn(&str) -> Option<()> + Send + Sync;

impl std::fmt::Debug for Failure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Failure").field(&self.error).finish()
    }
}

/// Resolves to the error that put a store out of service; pending for as long as the store works.
/// The node must restart then. Can be dropped and recreated at any time.
#[derive(Debug)]
pub struct Failed {
    failure: Arc<Failure>,
}

// === impl Failure ===

impl Failure {
    /// # Errors
    /// [`EngineError::Poisoned`] once a write has failed.
    pub(crate) fn check(&self) -> Result<(), EngineError> {
        self.error.get().map_or(Ok(()), |error| Err(error.clone()))
    }

    /// Puts the store out of service; only the first error is kept.
    pub(crate) fn set(&self, error: &EngineError) {
        if self.error.set(error.poison()).is_ok() {
            tracing::error!(%error, "the store is out of service until a restart");
        }
        for waker in std::mem::take(&mut *self.wakers.lock()) {
            waker.wake();
        }
    }

    pub(crate) fn tolerate(&self, handler: impl Fn(&str) -> Option<()> + Send + Sync + 'static) {
        self.note_damage.get_or_init(|| Box::new(handler));
    }

    /// Returns a read error. Corruption that cannot be repaired puts the store out of service, because a leader would
    /// otherwise fail forever on rows that other replicas have intact.
    pub(crate) fn on_read(&self, error: EngineError) -> EngineError {
        if let EngineError::Corruption(message) = &error
            && self
                .note_damage
                .get()
                .and_then(|note| note(message))
                .is_none()
        {
            self.set(&error);
        }
        error
    }

    pub(crate) fn failed(self: &Arc<Failure>) -> Failed {
        Failed {
            failure: Arc::clone(self),
        }
    }
}

// === impl Failed ===

impl Future for Failed {
    type Output = EngineError;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<EngineError> {
        // `set` stores the error before it takes the lock, so no wake-up is lost.
        let mut wakers = self.failure.wakers.lock();
        if let Some(error) = self.failure.error.get() {
            return Poll::Ready(error.clone());
        }
        if !wakers.iter().any(|waker| waker.will_wake(context.waker())) {
            wakers.push(context.waker().clone());
        }
        Poll::Pending
    }
}
