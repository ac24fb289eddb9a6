//! The meta group's machine: the whole state in memory, one row on disk.

use std::io;
use std::sync::Arc;

use bincode::{Decode, Encode};
use bytes::Bytes;
use roost_engine::{Batch, GroupId, StateStore};
use roost_model::Level;
use roost_model::codec::{self, CodecError, Version};
use roost_partition::{Applied, Payload, Position};
use tokio::sync::watch;

use super::command::MetaCommand;
use super::outcome::MetaOutcome;
use super::state::MetaState;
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

/// The stored row, which is also the snapshot.
#[derive(Debug, Default, Encode, Decode)]
#[bincode(decode_context = "Version")]
struct Row {
    position: Option<Position>,
    membership: Option<(Option<Position>, Vec<u8>)>,
    state: MetaState,
}

// === impl MetaMachine ===

impl MetaMachine {
    /// Refuses what is above `newest_level`, as an older release does.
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
            let row = decode(newest_level, &bytes)?;
            machine.publish(row);
        }
        Ok(machine)
    }

    /// Replaces the whole state by one that begins at `position` with this membership.
    pub(crate) fn found(
        &mut self,
        state: &MetaState,
        position: Position,
        members: Bytes,
    ) -> io::Result<()> {
        self.applied = Applied {
            position: Some(position),
            membership: Some((Some(position), members)),
        };
        self.persist(state)
    }

    pub(crate) fn store(&self) -> &StateStore {
        &self.store
    }

    pub(crate) fn applied(&self) -> &Applied {
        &self.applied
    }

    /// One outcome for each entry that held a command.
    pub(crate) fn apply(
        &mut self,
        entries: Vec<(Position, Payload)>,
    ) -> io::Result<Vec<Option<MetaOutcome>>> {
        let mut state = MetaState::clone(&self.published.borrow());
        let mut outcomes = Vec::with_capacity(entries.len());
        for (position, payload) in entries {
            let outcome = match payload {
                Payload::Blank => None,
                Payload::Membership(bytes) => {
                    self.applied.membership = Some((Some(position), bytes));
                    None
                }
                Payload::Command(bytes) => {
                    let command = decode_command(self.newest_level, &bytes);
                    let command = command.map_err(io::Error::other)?;
                    Some(state.apply(command))
                }
            };
            self.applied.position = Some(position);
            outcomes.push(outcome);
        }
        self.persist(&state)?;
        self.published.send_if_modified(|current| {
            let changed = **current != state;
            *current = Arc::new(state);
            changed
        });
        Ok(outcomes)
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        self.row(&self.published.borrow())
    }

    pub(crate) fn adopt(&mut self, bytes: &[u8]) -> io::Result<()> {
        let row = decode(self.newest_level, bytes)?;
        // Stored before it is published: the data of a hub that it lacks is erased then.
        self.write_row(bytes)?;
        self.store.flush().map_err(io::Error::other)?;
        self.publish(row);
        Ok(())
    }

    fn publish(&mut self, row: Row) {
        self.applied = Applied {
            position: row.position,
            membership: row.membership.map(|(at, bytes)| (at, Bytes::from(bytes))),
        };
        self.published.send_replace(Arc::new(row.state));
    }

    fn persist(&self, state: &MetaState) -> io::Result<()> {
        self.write_row(&self.row(state))
    }

    fn write_row(&self, row: &[u8]) -> io::Result<()> {
        let mut batch = Batch::default();
        batch.put(
            roost_partition::META_TABLE,
            &self.group.0.to_be_bytes(),
            row,
        );
        self.store.write(batch).map_err(io::Error::other)
    }

    fn row(&self, state: &MetaState) -> Vec<u8> {
        let membership = self.applied.membership.as_ref();
        let membership = membership.map(|(at, bytes)| (*at, &bytes[..]));
        // The fields of a `Row`, borrowed.
        let row = (self.applied.position, membership, state);
        codec::encode(version_of(state.level), &row)
    }
}

pub(crate) fn encode_command(command: &MetaCommand) -> Bytes {
    codec::encode(version_of(command.level()), command).into()
}

/// Reads a command as a release does that knows no level above `newest`.
pub(crate) fn decode_command(newest: Level, bytes: &[u8]) -> Result<MetaCommand, CodecError> {
    codec::decode_versioned(version_of(newest), bytes)
}

fn decode(newest: Level, bytes: &[u8]) -> io::Result<Row> {
    codec::decode_versioned(version_of(newest), bytes).map_err(io::Error::other)
}

#[cfg(test)]
mod tests;
