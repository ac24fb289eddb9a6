//! The attached sessions of a partition, in memory.
//!
//! A session's progress changes with every event; its row does not. Rows are written at attach and, for
//! sessions that progressed, at an interval of stored events ([`crate::Cadence`]). The progress between a row
//! and the end of the stream is read from the events themselves when a replica is opened.

use std::collections::{BTreeSet, HashMap};

use roost_engine::SeededBug;
use roost_model::{Channels, ConnectionEpoch, StoredBatch, Timestamp};

use crate::error::PartitionError;
use crate::rejection::AppendRejection;
use crate::session::{SessionCredential, SessionState};
use crate::table;

/// Sessions by identity key.
#[derive(Debug, Default)]
pub(crate) struct Sessions {
    by_key: HashMap<Box<[u8]>, Entry>,
    /// The number of device sessions, excluding modules.
    devices: usize,
    /// The keys of module sessions, ordered so that those of a device are adjacent.
    modules: BTreeSet<Vec<u8>>,
    /// Keys that became dirty. May contain stale keys and duplicates.
    dirty: Vec<Box<[u8]>>,
}

#[derive(Debug)]
struct Entry {
    state: SessionState,
    /// The row is behind the state.
    dirty: bool,
}

/// The decision to store, deduplicate or refuse a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    Store,
    /// Was stored before: acknowledged, and not stored again.
    Duplicate,
    Refuse(AppendRejection),
}

impl Sessions {
    pub(crate) fn get(&self, key: &[u8]) -> Option<&SessionState> {
        self.by_key.get(key).map(|entry| &entry.state)
    }

    /// Returns the number of device sessions, excluding modules.
    pub(crate) fn devices(&self) -> usize {
        self.devices
    }

    /// Returns the time of the last telemetry in the sessions of a device and its modules.
    pub(crate) fn last_message_at(&self, device: &[u8]) -> Timestamp {
        let modules = self.modules.range(device.to_vec()..).map(Vec::as_slice);
        modules
            .take_while(|key| table::identity::device_part(key) == device)
            .chain([device])
            .filter_map(|key| self.get(key)?.last_message_at())
            .fold(Timestamp::NEVER, Timestamp::max)
    }

    /// Iterates over the sessions in arbitrary order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&[u8], &SessionState)> {
        self.by_key
            .iter()
            .map(|(key, entry)| (&**key, &entry.state))
    }

    /// Inserts a session that equals its stored row; returns the previous one.
    pub(crate) fn insert(&mut self, key: &[u8], state: SessionState) -> Option<SessionState> {
        let entry = Entry {
            state,
            dirty: false,
        };
        let before = self.by_key.insert(key.into(), entry);
        self.devices += usize::from(before.is_none() && table::identity::is_device(key));
        if !table::identity::is_device(key) {
            self.modules.insert(key.to_vec());
        }
        before.map(|entry| entry.state)
    }

    pub(crate) fn remove(&mut self, key: &[u8]) -> Option<SessionState> {
        let gone = self.by_key.remove(key)?;
        self.devices -= usize::from(table::identity::is_device(key));
        self.modules.remove(key);
        Some(gone.state)
    }

    /// Sets a session's subscriptions and returns its state, or `None` if `epoch` is not current.
    pub(crate) fn subscribe(
        &mut self,
        key: &[u8],
        epoch: ConnectionEpoch,
        channels: Channels,
    ) -> Option<&SessionState> {
        let entry = self
            .by_key
            .get_mut(key)
            .filter(|entry| entry.state.epoch == epoch)?;
        entry.state.channels = channels;
        Some(&entry.state)
    }

    /// Replaces a session's credential and returns its state, or `None` if `epoch` is not current.
    pub(crate) fn renew(
        &mut self,
        key: &[u8],
        epoch: ConnectionEpoch,
        credential: SessionCredential,
    ) -> Option<&SessionState> {
        let entry = self
            .by_key
            .get_mut(key)
            .filter(|entry| entry.state.epoch == epoch)?;
        let SessionCredential {
            auth,
            grant,
            key,
            expires_at,
        } = credential;
        entry.state.auth = auth;
        entry.state.grant = grant;
        entry.state.key = key;
        entry.state.expires_at = expires_at;
        Some(&entry.state)
    }

    /// Checks a record's epoch and sequence number, and advances the session if the record is to be stored.
    pub(crate) fn admit(
        &mut self,
        key: &[u8],
        epoch: ConnectionEpoch,
        sequence: u64,
        at: Timestamp,
    ) -> Verdict {
        let Some(entry) = self
            .by_key
            .get_mut(key)
            .filter(|entry| entry.state.epoch == epoch || SeededBug::UnfencedSession.is_in())
        else {
            return Verdict::Refuse(AppendRejection::Superseded);
        };
        if entry.state.epoch != epoch {
            return Verdict::Store;
        }
        let last = entry.state.last_sequence;
        if sequence <= last {
            return if SeededBug::SkippedDedup.is_in() {
                Verdict::Store
            } else {
                Verdict::Duplicate
            };
        }
        if sequence - last > 1 {
            return Verdict::Refuse(AppendRejection::OutOfOrder { expected: last + 1 });
        }
        if entry.advance(sequence, at) {
            self.dirty.push(key.into());
        }
        Verdict::Store
    }

    /// Replays a stored batch, advancing sessions as [`Sessions::admit`] did.
    pub(crate) fn fold(&mut self, batch: &StoredBatch) -> Result<(), PartitionError> {
        for record in batch {
            let (_, record) = record.map_err(|error| PartitionError::row("event", error))?;
            let epoch = record.epoch();
            let sequence = record.sequence();
            let Some(entry) = self.by_key.get_mut(record.identity_key()) else {
                continue;
            };
            if entry.state.epoch == epoch
                && sequence > entry.state.last_sequence
                && entry.advance(sequence, batch.header.enqueued_at)
            {
                self.dirty.push(record.identity_key().into());
            }
        }
        Ok(())
    }

    /// Calls `write` for each dirty session in key order, and marks it clean.
    pub(crate) fn write_dirty(&mut self, mut write: impl FnMut(&[u8], &SessionState)) {
        let mut keys = std::mem::take(&mut self.dirty);
        keys.sort_unstable();
        for key in keys {
            if let Some(entry) = self.by_key.get_mut(&key)
                && std::mem::take(&mut entry.dirty)
            {
                write(&key, &entry.state);
            }
        }
    }
}

impl Entry {
    /// Records progress. Returns whether the entry was clean before.
    fn advance(&mut self, sequence: u64, at: Timestamp) -> bool {
        self.state.last_sequence = sequence;
        self.state.last_activity_at = self.state.last_activity_at.max(at);
        !std::mem::replace(&mut self.dirty, true)
    }
}

#[cfg(test)]
mod tests;
