//! The queued commands of one connection, by sequence number. Settling a command requires its lock token, which may
//! arrive from the partition after the client has acknowledged the command.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use roost_model::plain::Publish;
use roost_model::{LockToken, Settlement, Timestamp};

/// Maximum number of commands that wait for a matching filter, and of remembered locks.
pub(crate) const MAX_HELD: usize = 256;
/// Maximum number of settlements that wait for their lock.
const MAX_DEFERRED: usize = 4096;
/// The number of completions to remember, because a completion can fail and a new leader resends locked messages.
const REMEMBERED_COMPLETIONS: usize = 64;

#[derive(Debug, Default)]
pub(crate) struct Commands {
    /// Whether the commands queued before this connection was opened have been read.
    pub(crate) is_loaded: bool,
    /// Commands that are not sent yet.
    pub(crate) held: BTreeMap<u64, Command>,
    sent: BTreeSet<u64>,
    locks: BTreeMap<u64, LockToken>,
    deferred: BTreeMap<u64, Settlement>,
    completed: BTreeSet<u64>,
}

#[derive(Debug)]
pub(crate) struct Command {
    pub(crate) publish: Arc<Publish>,
    /// Whether the command came from an MQTT publish rather than from the service API.
    pub(crate) is_published: bool,
    pub(crate) enqueued_at: Timestamp,
    pub(crate) expires_at: Timestamp,
}

impl Commands {
    /// Records a command's lock. Returns its settlement if that is already decided.
    pub(crate) fn on_lock(&mut self, sequence: u64, lock: LockToken) -> Option<Settlement> {
        if self.locks.len() >= MAX_HELD {
            self.locks.pop_first();
        }
        self.locks.insert(sequence, lock);
        let repeated = self
            .completed
            .contains(&sequence)
            .then_some(Settlement::Complete);
        self.deferred.remove(&sequence).or(repeated)
    }

    /// Holds a command, unless it has been sent.
    pub(crate) fn hold(&mut self, sequence: u64, command: Command) {
        if !self.sent.contains(&sequence) && !self.deferred.contains_key(&sequence) {
            self.held.insert(sequence, command);
        }
        if self.held.len() > MAX_HELD {
            self.held.pop_first();
        }
    }

    pub(crate) fn mark_sent(&mut self, sequence: u64) {
        self.held.remove(&sequence);
        self.sent.insert(sequence);
    }

    /// Returns the lock with which to settle a command, or defers the settlement until it arrives.
    pub(crate) fn settle(&mut self, sequence: u64, settlement: Settlement) -> Option<LockToken> {
        self.held.remove(&sequence);
        self.sent.remove(&sequence);
        let lock = self.locks.remove(&sequence);
        if lock.is_none() {
            if self.deferred.len() >= MAX_DEFERRED {
                self.deferred.pop_first();
            }
            self.deferred.insert(sequence, settlement);
        } else if settlement == Settlement::Complete {
            if self.completed.len() >= REMEMBERED_COMPLETIONS {
                self.completed.pop_first();
            }
            self.completed.insert(sequence);
        }
        lock
    }

    pub(crate) fn awaits_locks(&self) -> bool {
        !self.deferred.is_empty()
    }

    /// Returns the acknowledged commands that may still be in the queue.
    pub(crate) fn completed(&self) -> Vec<u64> {
        let deferred = self
            .deferred
            .iter()
            .filter(|(_, settlement)| **settlement == Settlement::Complete);
        deferred
            .map(|(sequence, _)| sequence)
            .chain(&self.completed)
            .copied()
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_is_completed_whether_its_lock_or_its_acknowledgement_comes_first() {
        let lock = |sequence| LockToken::new(sequence, 0, 0);
        let mut commands = Commands::default();
        assert_eq!(commands.on_lock(1, lock(1)), None);
        assert_eq!(commands.settle(1, Settlement::Complete), Some(lock(1)));
        assert_eq!(commands.settle(2, Settlement::Complete), None);
        assert_eq!(commands.completed(), [2, 1]);
        for sequence in [1, 2] {
            assert_eq!(
                commands.on_lock(sequence, lock(sequence)),
                Some(Settlement::Complete)
            );
        }
        assert!(!commands.awaits_locks());
    }
}
