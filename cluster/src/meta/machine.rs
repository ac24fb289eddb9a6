//! The meta group's state machine: the whole state in memory, and its rows on disk.
//!
//! The head row holds the applied position and the state. Since level 6 the hubs, their routing and their documents
//! are left out of it and have [rows of their own](hub_rows). A snapshot is the head row with everything in it.

mod hub_rows;

use std::io;
use std::sync::Arc;

use bincode::{Decode, Encode};
use bytes::Bytes;
use roost_engine::{Batch, GroupId, StateStore};
use roost_model::Level;
use roost_model::codec::{self, Version};
use roost_partition::{Applied, Payload, Position};
use tokio::sync::watch;

use super::command::MetaCommand;
use super::outcome::MetaOutcome;
use super::state::{Head, MetaState};
use super::version::version_of;

/// The replica of the meta group on this node.
#[derive(Debug)]
pub(crate) struct MetaMachine {
    store: StateStore,
    group: GroupId,
    applied: Applied,
    published: watch::Sender<Arc<MetaState>>,
    newest_level: Level,
}

/// The layout of both the head row and a snapshot.
#[derive(Debug, Default, Encode, Decode)]
#[bincode(decode_context = "Version")]
struct Row {
    position: Option<Position>,
    membership: Option<(Option<Position>, Vec<u8>)>,
    state: MetaState,
}

// === impl MetaMachine ===

impl MetaMachine {
    /// Loads the stored state. Rejects a state above `newest_level`, as an older release would.
    pub(crate) fn open(
        store: StateStore,
        group: GroupId,
        published: watch::Sender<Arc<MetaState>>,
        newest_level: Level,
    ) -> io::Result<MetaMachine> {
        let table = roost_partition::META_TABLE;
        let bytes = store
            .get(table, &group.0.to_be_bytes())
            .map_err(io::Error::other)?;
        let mut machine = MetaMachine {
            store,
            group,
            applied: Applied::default(),
            published,
            newest_level,
        };
        if let Some(bytes) = bytes {
            let (applied, mut state) = decode(newest_level, &bytes)?.into_parts();
            hub_rows::read(&machine.store, group, &mut state)?;
            machine.applied = applied;
            machine.published.send_replace(Arc::new(state));
        }
        Ok(machine)
    }

    /// Replaces the whole state by one that begins at `position` with this membership.
    pub(crate) fn initialize(
        &mut self,
        state: &MetaState,
        position: Position,
        members: Bytes,
    ) -> io::Result<()> {
        self.applied = Applied {
            position: Some(position),
            membership: Some((Some(position), members)),
        };
        self.persist(None, state)
    }

    pub(crate) fn applied(&self) -> &Applied {
        &self.applied
    }

    /// Applies the entries and returns an outcome for each one that holds a command.
    pub(crate) fn apply(
        &mut self,
        entries: Vec<(Position, Payload)>,
    ) -> io::Result<Vec<Option<MetaOutcome>>> {
        let before = self.published.borrow().clone();
        let mut state = MetaState::clone(&before);
        let mut outcomes = Vec::with_capacity(entries.len());
        for (position, payload) in entries {
            let outcome = match payload {
                Payload::Blank => None,
                Payload::Membership(bytes) => {
                    self.applied.membership = Some((Some(position), bytes));
                    None
                }
                Payload::Command(bytes) => {
                    let entry = MetaCommand::from_bytes(self.newest_level, &bytes);
                    Some(state.apply(entry.map_err(io::Error::other)?))
                }
            };
            self.applied.position = Some(position);
            outcomes.push(outcome);
        }
        self.persist(Some(&before), &state)?;
        self.published.send_if_modified(|current| {
            let changed = **current != state;
            *current = Arc::new(state);
            changed
        });
        Ok(outcomes)
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let state = self.published.borrow().clone();
        self.row(state.level, &*state)
    }

    pub(crate) fn adopt(&mut self, bytes: &[u8]) -> io::Result<()> {
        let (applied, state) = decode(self.newest_level, bytes)?.into_parts();
        self.applied = applied;
        // Flush before publishing, which triggers the erasure of hubs that the new state lacks.
        self.persist(None, &state)?;
        self.store.flush().map_err(io::Error::other)?;
        self.published.send_replace(Arc::new(state));
        Ok(())
    }

    /// Writes the rows that differ from those of `before`, or all of them, in one batch.
    fn persist(&self, before: Option<&MetaState>, state: &MetaState) -> io::Result<()> {
        let mut batch = Batch::default();
        let head = if state.level >= Level::DOCUMENTS {
            let before = before.filter(|before| before.level >= Level::DOCUMENTS);
            hub_rows::write(&mut batch, self.group, before, state);
            self.row(state.level, Head(state))
        } else {
            self.row(state.level, state)
        };
        let key = self.group.0.to_be_bytes();
        batch.put(roost_partition::META_TABLE, &key, &head);
        self.store.write(batch).map_err(io::Error::other)
    }

    fn row(&self, level: Level, state: impl Encode) -> Vec<u8> {
        let membership = self.applied.membership.as_ref();
        let membership = membership.map(|(at, bytes)| (*at, &bytes[..]));
        // The fields of a `Row`, borrowed.
        codec::encode(
            version_of(level),
            &(self.applied.position, membership, state),
        )
    }
}

// === impl Row ===

impl Row {
    fn into_parts(self) -> (Applied, MetaState) {
        let applied = Applied {
            position: self.position,
            membership: self.membership.map(|(at, bytes)| (at, Bytes::from(bytes))),
        };
        (applied, self.state)
    }
}

fn decode(newest: Level, bytes: &[u8]) -> io::Result<Row> {
    codec::decode_versioned(version_of(newest), bytes).map_err(io::Error::other)
}

#[cfg(test)]
mod tests;
