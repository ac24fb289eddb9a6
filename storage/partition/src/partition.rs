//! One replica of a partition.
//!
//! ```text
//!  committed entries ─► apply ─► one write batch ─► store ─► published ─► readers
//!                         │                                     ▲
//!                         └─ sessions in memory ────────────────┘
//! ```

mod adopt;
mod apply;
mod recovery;

use std::path::Path;
use std::sync::Arc;

use roost_engine::{Batch, GroupId, StateStore};
use roost_model::PartitionId;

use crate::error::PartitionError;
use crate::export::Export;
use crate::flusher::Flusher;
use crate::hub;
use crate::import::Import;
use crate::index::Catalog;
use crate::metrics::Counters;
use crate::position::Applied;
use crate::reader::Reader;
use crate::settings::PartitionSettings;
use crate::shared::{Published, Shared};
use crate::staging::Staging;
use crate::table::PARTITION_TABLES;
use crate::table::partition_row::PartitionRow;
use crate::table::pointer;
use crate::table::prefix::Prefix;
use crate::table::rows::Rows;
use crate::table::site::SiteMode;
use crate::table::staged::StagedEvents;
use crate::table::tail::Tail;

/// A replica's state machine. Its owner applies the log; other threads read through [`Partition::reader`].
#[derive(Debug)]
pub struct Partition {
    group: GroupId,
    id: PartitionId,
    settings: PartitionSettings,
    rows: Rows,
    row: PartitionRow,
    site: SiteMode,
    /// Saves each entry a lookup; see [`crate::context::Context::start_recording_handovers`].
    has_handovers_since: bool,
    applied: Applied,
    catalog: Arc<Catalog>,
    shared: Arc<Shared>,
    counters: Box<Counters>,
    /// An apply failed, so the state in memory is ahead of the store.
    stopped: bool,
}

impl Partition {
    /// Opens the group's stored replica, or a new partition. The store must have been opened with
    /// [`crate::tables`].
    ///
    /// Reads the sessions, and the events since their rows were written.
    ///
    /// # Errors
    /// A database error, corrupt rows, or data of another partition.
    pub fn open(
        store: StateStore,
        group: GroupId,
        id: PartitionId,
        settings: PartitionSettings,
    ) -> Result<Self, PartitionError> {
        Self::load(store, group, id, settings, false)
    }

    /// Like [`Partition::open`], but passes over damaged events, and returns whether it did. The sessions then lack the
    /// progress that those record, so entries may be applied only if the replica has no peers and none of the sessions is
    /// still connected.
    ///
    /// # Errors
    /// As [`Partition::open`].
    pub fn open_damaged(
        store: StateStore,
        group: GroupId,
        id: PartitionId,
        settings: PartitionSettings,
    ) -> Result<(Self, bool), PartitionError> {
        match Self::open(store.clone(), group, id, settings.clone()) {
            Err(error) if error.is_unreadable_data() && !store.damaged_files().is_empty() => {
                Ok((Self::load(store, group, id, settings, true)?, true))
            }
            opened => Ok((opened?, false)),
        }
    }

    fn load(
        store: StateStore,
        group: GroupId,
        id: PartitionId,
        settings: PartitionSettings,
        skips_damage: bool,
    ) -> Result<Self, PartitionError> {
        hub::ensure_event_shard(&store, group)?;
        let rows = Rows::current(&store, group)?;
        let loaded = recovery::load(&rows, id, skips_damage)?;
        let staging = Staging::read(&rows)?;
        staging.clear_unused(&rows, &loaded.row, true)?;
        let published = Published {
            prefix: rows.prefix,
            row: loaded.row,
        };
        (settings.on_append)(loaded.row.next);
        Ok(Self {
            group,
            id,
            settings,
            rows,
            row: loaded.row,
            site: loaded.site,
            has_handovers_since: false,
            applied: loaded.applied,
            catalog: loaded.catalog,
            shared: Shared::new(
                published,
                loaded.tail,
                loaded.sessions,
                loaded.open_window,
                staging,
            ),
            counters: Box::default(),
            stopped: false,
        })
    }

    /// Prepares an offline replay on a base that is not [exact](crate::PartitionBackup::is_exact), whose sessions would
    /// refuse all further records as out of order. Must not be called on a replica, which would diverge.
    ///
    /// Returns whether there are sessions. If so, the replay may number events differently than the source did.
    pub fn allow_session_gaps(&mut self) -> bool {
        self.shared.sessions.write().allow_gaps()
    }

    /// Returns the last applied entry and membership.
    pub fn applied(&self) -> &Applied {
        &self.applied
    }

    /// Returns a handle that reads the applied state; stays valid across [`Partition::adopt`].
    pub fn reader(&self) -> Reader {
        Reader::new(self.rows.store.clone(), self.id, Arc::clone(&self.shared))
    }

    /// Returns a handle that makes the applied state durable.
    pub fn flusher(&self) -> Flusher {
        Flusher::new(self.rows.store.clone(), Arc::clone(&self.shared))
    }

    /// Returns a consistent view of everything that is applied now, to be read chunk by chunk.
    ///
    /// # Errors
    /// Fails on a database error.
    pub fn export(&self) -> Result<Export, PartitionError> {
        Export::new(&self.rows, self.id, &self.shared, &PARTITION_TABLES)
    }

    /// Starts importing another replica's export into a subdirectory of `staging`, which must be on the store's file
    /// system. Nothing changes until [`Partition::adopt`].
    ///
    /// # Errors
    /// A database or file error.
    pub fn import(&self, staging: &Path) -> Result<Import, PartitionError> {
        let target = Prefix::new(self.group, self.rows.prefix.copy().saturating_add(1));
        Import::new(&self.rows.store, &self.shared, self.id, target, staging)
    }

    /// Removes a closed group's data. Rows that linger on disk cannot reappear in a new replica of the group.
    ///
    /// # Errors
    /// Fails on a database error.
    pub fn destroy(store: &StateStore, group: GroupId) -> Result<(), PartitionError> {
        erase(&Rows::current(store, group)?, None)
    }

    /// Like [`Partition::destroy`], but keeps the events as staged ones, which the next snapshot can reuse.
    ///
    /// # Errors
    /// Fails on a database error or corrupt rows.
    pub fn destroy_except_events(
        store: &StateStore,
        group: GroupId,
        id: PartitionId,
    ) -> Result<(), PartitionError> {
        let rows = Rows::current(store, group)?;
        let held = Staging::read(&rows)?.held(&rows, &PartitionRow::read(&rows, id)?)?;
        erase(&rows, Some(held))
    }

    fn publish(&self, tail: Tail) {
        let mut published = self.shared.published.write();
        *self.shared.tail.write() = tail;
        *published = Published {
            prefix: self.rows.prefix,
            row: self.row,
        };
    }
}

impl Drop for Partition {
    fn drop(&mut self) {
        self.shared.staging.lock().is_closed = true;
    }
}

/// Makes an empty copy current, and deletes all other rows except the `kept` events.
fn erase(rows: &Rows, kept: Option<StagedEvents>) -> Result<(), PartitionError> {
    let (store, group) = (&rows.store, rows.prefix.group());
    let mut batch = Batch::default();
    // The next copy may have rows of an unfinished snapshot.
    pointer::put(
        &mut batch,
        Prefix::new(group, rows.prefix.copy().saturating_add(2)),
    );
    StagedEvents::put(&mut batch, group, kept.as_ref());
    store.write(batch)?;
    store.flush()?;
    let rows = Rows::current(store, group)?;
    Staging::read(&rows)?.clear_unused(&rows, &PartitionRow::new(PartitionId(0)), true)
}

/// Lets tests compare replicas row by row.
#[cfg(test)]
impl Partition {
    pub(crate) fn dump(&self) -> Vec<(usize, Box<[u8]>, bytes::Bytes)> {
        let mut dump = Vec::new();
        for table in PARTITION_TABLES {
            let rows = self.rows.scan_from(table, &[]);
            dump.extend(
                rows.map(|row| row.unwrap())
                    .map(|(suffix, value)| (table.0, suffix, value)),
            );
        }
        dump
    }
}
