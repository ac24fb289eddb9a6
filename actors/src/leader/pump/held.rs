//! The message locks of a session.

use std::time::Duration;

use roost_model::{LockToken, Timestamp};

/// Added to a lock's expiry, so that the lock has also expired according to the log's timestamps.
const EXPIRY_MARGIN: Duration = Duration::from_millis(20);

/// Lock tokens with their expiry. The list is short, because a session may hold only a few dozen locks.
#[derive(Debug, Default)]
pub(super) struct HeldLocks(Vec<(LockToken, Timestamp)>);

impl HeldLocks {
    pub(super) fn add(&mut self, lock: LockToken, until: Timestamp) {
        if !self.contains(lock) {
            self.0.push((lock, until));
        }
    }

    pub(super) fn remove(&mut self, lock: LockToken) {
        self.0.retain(|(held, _)| *held != lock);
    }

    pub(super) fn contains(&self, lock: LockToken) -> bool {
        self.0.iter().any(|(held, _)| *held == lock)
    }

    /// Removes the expired locks, and returns whether there were any.
    pub(super) fn remove_expired(&mut self, now: Timestamp) -> bool {
        let before = self.0.len();
        self.0.retain(|(_, until)| now < *until);
        self.0.len() < before
    }

    pub(super) fn until_first_expiry(&self, now: Timestamp) -> Option<Duration> {
        let first = self.0.iter().map(|(_, until)| *until).min()?;
        Some(first.since(now) + EXPIRY_MARGIN)
    }

    pub(super) fn clear(&mut self) {
        self.0.clear();
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lock(seed: u64) -> LockToken {
        LockToken::new(1, 0, seed)
    }

    #[test]
    fn locks_expire_in_the_order_of_time() {
        let mut held = HeldLocks::default();
        held.add(lock(1), Timestamp(20));
        held.add(lock(2), Timestamp(10));
        held.add(lock(2), Timestamp(10));
        assert_eq!(held.len(), 2);
        let first = held.until_first_expiry(Timestamp(4)).unwrap();
        assert_eq!(first, Duration::from_millis(6) + EXPIRY_MARGIN);
        assert!(!held.remove_expired(Timestamp(9)));
        assert!(held.remove_expired(Timestamp(10)));
        assert!(held.contains(lock(1)) && !held.contains(lock(2)));
        held.remove(lock(1));
        assert!(held.is_empty() && held.until_first_expiry(Timestamp(0)).is_none());
    }
}
