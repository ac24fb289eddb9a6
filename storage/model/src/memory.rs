//! The process's buffers and caches, whose sizes are exported as metrics.
//!
//! The owner of a buffer registers once, with a function that measures it. Sizes are computed only on request, so
//! using a buffer costs nothing extra. Only metrics may depend on them: all nodes of a simulation share this registry.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

static OWNERS: Mutex<Vec<(Buffer, Arc<dyn Measure>)>> = Mutex::new(Vec::new());

/// A kind of buffer or cache. `docs/reference/metrics.md` describes each.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Buffer {
    LogMemtables,
    LogBlockCache,
    LogTableReaders,
    LogEntries,
    StateMemtables,
    StateBlockCache,
    StateTableReaders,
    RpcQueues,
    RpcCalls,
    DesiredChanges,
    Feed,
    LiveReaders,
    SubscriberReadAhead,
    VerifiedTokens,
    PasswordHashing,
}

trait Measure: Send + Sync {
    fn is_alive(&self) -> bool;
    fn bytes(&self) -> usize;
}

struct Owner<T> {
    owner: Weak<T>,
    measure: fn(&T) -> usize,
}

// === impl Buffer ===

impl Buffer {
    pub const ALL: [Buffer; 15] = [
        Buffer::LogMemtables,
        Buffer::LogBlockCache,
        Buffer::LogTableReaders,
        Buffer::LogEntries,
        Buffer::StateMemtables,
        Buffer::StateBlockCache,
        Buffer::StateTableReaders,
        Buffer::RpcQueues,
        Buffer::RpcCalls,
        Buffer::DesiredChanges,
        Buffer::Feed,
        Buffer::LiveReaders,
        Buffer::SubscriberReadAhead,
        Buffer::VerifiedTokens,
        Buffer::PasswordHashing,
    ];

    /// Returns the value of the metric's label.
    pub fn label(self) -> &'static str {
        match self {
            Buffer::LogMemtables => "log_memtables",
            Buffer::LogBlockCache => "log_block_cache",
            Buffer::LogTableReaders => "log_table_readers",
            Buffer::LogEntries => "log_entries",
            Buffer::StateMemtables => "state_memtables",
            Buffer::StateBlockCache => "state_block_cache",
            Buffer::StateTableReaders => "state_table_readers",
            Buffer::RpcQueues => "rpc_queues",
            Buffer::RpcCalls => "rpc_calls",
            Buffer::DesiredChanges => "desired_changes",
            Buffer::Feed => "feed",
            Buffer::LiveReaders => "live_readers",
            Buffer::SubscriberReadAhead => "subscriber_read_ahead",
            Buffer::VerifiedTokens => "verified_tokens",
            Buffer::PasswordHashing => "password_hashing",
        }
    }

    /// Counts the bytes that `measure` returns toward this buffer until `owner` is dropped. Takes time linear in the
    /// number of owners, so they should be as few as hubs, partitions or peers.
    pub fn track<T: Send + Sync + 'static>(self, owner: &Arc<T>, measure: fn(&T) -> usize) {
        let owner = Arc::downgrade(owner);
        live_owners().push((self, Arc::new(Owner { owner, measure })));
    }

    /// Returns the total size over all owners, in bytes. May block on their locks.
    pub fn bytes(self) -> usize {
        // The registry is unlocked before measuring, because owners may register while they hold their own locks.
        let owners: Vec<_> = live_owners()
            .iter()
            .filter(|(buffer, _)| *buffer == self)
            .map(|(_, owner)| Arc::clone(owner))
            .collect();
        owners.iter().map(|owner| owner.bytes()).sum()
    }
}

// === impl Owner ===

impl<T: Send + Sync> Measure for Owner<T> {
    fn is_alive(&self) -> bool {
        self.owner.strong_count() > 0
    }

    fn bytes(&self) -> usize {
        let owner = self.owner.upgrade();
        owner.map_or(0, |owner| (self.measure)(&owner))
    }
}

/// Locks the registry, and removes the owners that were dropped.
fn live_owners() -> MutexGuard<'static, Vec<(Buffer, Arc<dyn Measure>)>> {
    let mut owners = OWNERS.lock().unwrap_or_else(PoisonError::into_inner);
    owners.retain(|(_, owner)| owner.is_alive());
    owners
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_buffer_is_the_sum_of_its_owners_until_they_are_dropped() {
        let (first, second) = (Arc::new(3_usize), Arc::new(40_usize));
        Buffer::Feed.track(&first, |bytes| *bytes);
        Buffer::Feed.track(&second, |bytes| *bytes);
        assert_eq!((Buffer::Feed.bytes(), Buffer::RpcCalls.bytes()), (43, 0));
        drop(first);
        assert_eq!(Buffer::Feed.bytes(), 40);
        assert_eq!(live_owners().len(), 1);
    }
}
