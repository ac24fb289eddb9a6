//! The attached sessions of a partition, in memory.
//!
//! A session's progress (its last sequence number and activity time) changes with every event; its row does not. Rows
//! are written at attach and, for sessions that progressed, at an interval of stored events ([`crate::Cadence`]). The
//! progress between a row and the end of the stream is read from the events themselves when a replica is opened.

mod index;
mod relays;

use std::collections::{BTreeSet, HashMap};
use std::ops::Bound;
use std::task::{Context, Poll};

use roost_engine::SeededBug;
use roost_model::plain::is_plain;
use roost_model::{Channel, Channels, ConnectionEpoch, IdentityRecord, StoredBatch, Timestamp};

use crate::error::PartitionError;
use crate::rejection::AppendRejection;
use crate::session::{SessionCredential, SessionState};
use crate::table;
use index::SessionIndex;
use relays::Relays;

/// Sessions by identity key.
#[derive(Debug, Default)]
pub(crate) struct Sessions {
    by_key: HashMap<Box<[u8]>, Entry>,
    /// The number of devices for which [`Sessions::is_connected`] holds.
    devices: usize,
    /// The keys of module sessions, ordered so that those of a device are adjacent.
    modules: BTreeSet<Vec<u8>>,
    /// The keys of the sessions whose stored rows are out of date. May contain stale keys and duplicates.
    dirty: Vec<Box<[u8]>>,
    index: SessionIndex,
    relays: Relays,
    /// Whether [`Sessions::allow_gaps`] has ever been called.
    has_allowed_gaps: bool,
    /// The time of the last log entry that [follows the clock](crate::rules::ApplyRules::follows_clock).
    now: Option<Timestamp>,
    /// Whether a session's time was set back since the rows were written. [`Sessions::replay`] would not repeat that.
    has_corrected_time: bool,
}

#[derive(Debug)]
struct Entry {
    state: SessionState,
    /// Whether the stored row is older than `state`.
    dirty: bool,
    /// Whether `state` may lack the progress of lost events. Never set in a replica that has peers.
    allows_gaps: bool,
}

/// The decision to store, deduplicate or refuse a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    Store,
    /// The record is already stored: it is acknowledged, and not stored again.
    Duplicate,
    Refuse(AppendRejection),
}

impl Sessions {
    pub(crate) fn get(&self, key: &[u8]) -> Option<&SessionState> {
        self.by_key.get(key).map(|entry| &entry.state)
    }

    /// Returns whether a device or one of its plain MQTT clients has a session. Other modules do not count.
    pub(crate) fn is_connected(&self, device: &[u8]) -> bool {
        self.by_key.contains_key(device) || self.clients_of(device).next().is_some()
    }

    /// Updates a device's connection and activity timestamps from its plain MQTT clients. Returns whether any client is
    /// connected.
    pub(crate) fn complete_from_clients(&self, key: &[u8], record: &mut IdentityRecord) -> bool {
        let Some(since) = self
            .clients_of(key)
            .map(|state| state.connected_since)
            .min()
        else {
            return false;
        };
        record.connection_state_updated_at = record.connection_state_updated_at.max(since);
        for client in self.clients_of(key) {
            record.last_activity_at = record.last_activity_at.max(client.last_activity_at);
        }
        true
    }

    fn clients_of<'a>(&'a self, device: &'a [u8]) -> impl Iterator<Item = &'a SessionState> {
        self.modules_of(device)
            .filter(|state| is_plain(state.protocol))
    }

    fn modules_of<'a>(&'a self, device: &'a [u8]) -> impl Iterator<Item = &'a SessionState> {
        self.modules
            .range::<[u8], _>((Bound::Included(device), Bound::Unbounded))
            .take_while(move |key| table::identity::device_part(key) == device)
            .filter_map(move |key| self.get(key))
    }

    /// Returns the number of connected devices.
    pub(crate) fn devices(&self) -> usize {
        self.devices
    }

    /// Returns the time of the last telemetry of a device and its modules, given the time that was `saved` for it.
    pub(crate) fn last_message_at(&self, device: &[u8], saved: Option<Timestamp>) -> Timestamp {
        let sessions = self.modules_of(device).chain(self.get(device));
        let current = sessions.filter_map(SessionState::last_message_at);
        let current = current.max_by_key(|at| (!self.is_ahead(*at), *at));
        let saved = saved.filter(|at| current.is_none() || !self.is_ahead(*at));
        current.max(saved).unwrap_or(Timestamp::NEVER)
    }

    pub(crate) fn set_time(&mut self, now: Timestamp) {
        self.now = Some(now);
    }

    /// Returns whether `time` is from a clock that has since been set back.
    fn is_ahead(&self, time: Timestamp) -> bool {
        self.now.is_some_and(|now| time.is_ahead_of(now))
    }

    /// Returns whether the rows must be written before the sessions can be recovered.
    pub(crate) fn has_corrected_time(&self) -> bool {
        self.has_corrected_time
    }

    pub(crate) fn index(&self) -> &SessionIndex {
        &self.index
    }

    /// Records that a change of desired properties must be sent to a session. Returns `false` if none is subscribed.
    pub(crate) fn set_desired_version(&mut self, key: &[u8], version: u64) -> bool {
        let Some(Entry { state, .. }) = self.by_key.get(key) else {
            return false;
        };
        let is_subscribed = state.channels.contains(Channel::DesiredProperties);
        if is_subscribed && let Some(summary) = self.index.summaries.get_mut(&state.node) {
            summary.set_desired_version(state.epoch, version);
        }
        is_subscribed
    }

    /// Iterates over the sessions in arbitrary order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&[u8], &SessionState)> {
        self.by_key
            .iter()
            .map(|(key, entry)| (&**key, &entry.state))
    }

    /// Inserts a session that equals its stored row; returns the previous one.
    pub(crate) fn insert(&mut self, key: &[u8], state: SessionState) -> Option<SessionState> {
        if let Some(replaced) = self.by_key.get(key) {
            self.index.remove(&replaced.state);
        }
        self.index.insert(&state);
        let entry = Entry {
            state,
            dirty: false,
            allows_gaps: false,
        };
        let device = table::identity::device_part(key);
        self.devices -= usize::from(self.is_connected(device));
        let before = self.by_key.insert(key.into(), entry);
        if !table::identity::is_device(key) {
            self.modules.insert(key.to_vec());
        }
        self.devices += usize::from(self.is_connected(device));
        before.map(|entry| entry.state)
    }

    pub(crate) fn remove(&mut self, key: &[u8]) -> Option<SessionState> {
        let device = table::identity::device_part(key);
        let was_connected = self.is_connected(device);
        let removed = self.by_key.remove(key)?;
        self.index.remove(&removed.state);
        self.modules.remove(key);
        self.devices -= usize::from(was_connected && !self.is_connected(device));
        debug_assert!(self.devices <= self.by_key.len());
        Some(removed.state)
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
        self.index.remove_grant(&entry.state.grant);
        self.index.insert_grant(&grant);
        entry.state.auth = auth;
        entry.state.grant = grant;
        entry.state.key = key;
        entry.state.expires_at = expires_at;
        Some(&entry.state)
    }

    /// Lets the current sessions skip sequence numbers. Returns whether there are any.
    pub(crate) fn allow_gaps(&mut self) -> bool {
        for entry in self.by_key.values_mut() {
            entry.allows_gaps = true;
        }
        self.has_allowed_gaps = true;
        !self.by_key.is_empty()
    }

    /// Returns whether a session that may skip sequence numbers is still attached.
    pub(crate) fn allows_gaps(&self) -> bool {
        self.has_allowed_gaps && self.by_key.values().any(|entry| entry.allows_gaps)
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
        if sequence - last > 1 && !entry.allows_gaps {
            return Verdict::Refuse(AppendRejection::OutOfOrder { expected: last + 1 });
        }
        if self.now.is_some() && entry.state.last_activity_at.is_ahead_of(at) {
            entry.state.last_activity_at = at;
            self.has_corrected_time = true;
        }
        if entry.advance(sequence, at) {
            self.dirty.push(key.into());
        }
        self.relays.record(key, &entry.state.grant, at);
        Verdict::Store
    }

    /// Like [`Sessions::admit`], but keeps the time of the session's last message. The caller must write the session's
    /// row, because [`Sessions::replay`] cannot tell a stored notice from a message.
    pub(crate) fn admit_notice(
        &mut self,
        key: &[u8],
        epoch: ConnectionEpoch,
        sequence: u64,
        at: Timestamp,
    ) -> Verdict {
        let last_message_at = self.get(key).and_then(SessionState::last_message_at);
        let verdict = self.admit(key, epoch, sequence, at);
        if verdict == Verdict::Store
            && let Some(entry) = self.by_key.get_mut(key)
        {
            entry.state.last_activity_at = last_message_at.unwrap_or(Timestamp::NEVER);
        }
        verdict
    }

    /// Returns the scope of each gateway that has relayed a message since the last call, and the time of its last one.
    pub(crate) fn take_relays(&mut self) -> Vec<(String, Timestamp)> {
        self.relays.take()
    }

    /// Is ready once [`Sessions::take_relays`] has something to return.
    pub(crate) fn poll_relays(&mut self, context: &Context<'_>) -> Poll<()> {
        self.relays.poll(context)
    }

    /// Replays a stored batch, advancing sessions as [`Sessions::admit`] did.
    pub(crate) fn replay(&mut self, batch: &StoredBatch) -> Result<(), PartitionError> {
        if table::event::is_gap(batch) {
            // The rest of the log continues after the lost events, and must not be refused as out of order.
            self.allow_gaps();
            return Ok(());
        }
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
        self.has_corrected_time = false;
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
        debug_assert!(sequence > self.state.last_sequence);
        self.state.last_sequence = sequence;
        self.state.last_activity_at = self.state.last_activity_at.max(at);
        !std::mem::replace(&mut self.dirty, true)
    }
}

#[cfg(test)]
mod tests;
