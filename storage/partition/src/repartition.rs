//! Converts the partitions of a backup into a larger number of partitions.
//!
//! ```text
//!  backup ─► sources ─► each row to its owner ─► derived rows ─► targets ─► backup
//! ```
//!
//! The sources (old partitions) and targets (new partitions) are stored in a temporary database, so memory does not
//! grow with the hub. The result depends only on the input. Events are not moved: a target has the events of the source
//! with the same number.

mod derived;
mod files;
mod jobs;
mod owner;

use std::path::Path;

use bytes::{Bytes, BytesMut};
use roost_engine::{Batch, GroupId, StateOptions, StateStore, TableId};
use roost_model::file::FileContent;
use roost_model::{PartitionId, SequenceNumber};

use self::owner::{Owner, owner};
use crate::backup::{BackupRow, PartitionBackup};
use crate::chunk::{self, Sequence};
use crate::error::PartitionError;
use crate::fork::save_last_messages;
use crate::table::partition_row::{self, PartitionRow};
use crate::table::rows::Rows;
use crate::table::{self, BACKUP_TABLES, EVENT, PARTITION, PARTITION_TABLES};

/// The first group ids for the sources and the targets. Both are in the first hub's id range, because that hub's events
/// need no separate column family.
const SOURCES: u32 = 1 << 16;
const TARGETS: u32 = SOURCES + (1 << 15);
/// The size at which a chunk, page or write batch is closed.
const CHUNK_BYTES: usize = 256 << 10;

/// A conversion in progress. Its methods block on the disk, and fail on a database error or corrupt rows.
#[derive(Debug)]
pub struct Repartition {
    store: StateStore,
    count: u16,
}

impl Repartition {
    /// Starts a conversion to `count` partitions in a new folder, which the caller removes afterwards.
    pub fn open(dir: &Path, count: u16) -> Result<Self, PartitionError> {
        let store = StateStore::open(dir, &table::tables(), StateOptions::default())?;
        table::enable_zstd(&store)?;
        Ok(Self { store, count })
    }

    /// Validates and stores rows of the backup.
    pub fn write(&self, source: PartitionId, rows: &[BackupRow]) -> Result<(), PartitionError> {
        rows.iter().try_for_each(BackupRow::check)?;
        BackupRow::write_all(rows, &self.store, group(SOURCES, source))
    }

    /// Deletes the rows written for a partition of the backup.
    pub fn discard(&self, source: PartitionId) -> Result<(), PartitionError> {
        let prefix = self.rows(SOURCES, source)?.prefix;
        let mut batch = Batch::default();
        for table in PARTITION_TABLES {
            batch.delete_range(table, &prefix.start(), &prefix.end());
        }
        Ok(self.store.write(batch)?)
    }

    /// Builds the new partitions, once all rows of the source `partitions` are written. Returns where their streams
    /// end.
    pub fn convert(
        &self,
        partitions: &[PartitionBackup],
    ) -> Result<Vec<SequenceNumber>, PartitionError> {
        debug_assert!(partitions.len() < usize::from(self.count));
        let mut sources = Vec::new();
        let mut counters = Vec::new();
        for (id, partition) in (0..).map(PartitionId).zip(partitions) {
            partition.finish_restore(&self.store, group(SOURCES, id))?;
            // Save the last-message times now: they are derived from the events, which do not move with the sessions.
            save_last_messages(&self.store, group(SOURCES, id), id)?;
            let source = self.rows(SOURCES, id)?;
            counters.push(PartitionRow::read(&source, id)?);
            sources.push(source);
        }
        let targets = (0..self.count)
            .map(|id| self.rows(TARGETS, PartitionId(id)))
            .collect::<Result<Vec<_>, _>>()?;
        for (index, source) in sources.iter().enumerate() {
            self.distribute(source, index, &targets)?;
            derived::keep_moved_twins(source, &counters[index], &targets[index], self.count)?;
            files::stage(source, &targets)?;
        }
        jobs::distribute(&sources, &targets)?;
        derived::init_route_workers(&sources, &targets[sources.len()..])?;
        for (index, target) in targets.iter().enumerate() {
            let mut row = derived::partition_row(target, PartitionId(index as u16), &counters)?;
            derived::rebuild_entries(target, &sources)?;
            derived::init_kafka_commits(target, &mut row, sources.len() as u16..self.count)?;
            jobs::count_configurations(target)?;
            files::commit(target, sources.get(index), &mut row)?;
            target.put(PARTITION, &partition_row::KEY_SUFFIX, &row.encode())?;
        }
        Ok(counters.iter().map(|row| row.next).collect())
    }

    /// Passes the chunks of a new partition, as [`PartitionBackup::read_rows`] takes them, to `write`.
    pub fn export_rows<E: From<PartitionError>>(
        &self,
        id: PartitionId,
        mut write: impl FnMut(Bytes) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut sequence = Sequence::default();
        let target = self.rows(TARGETS, id)?;
        let count = export(&target, &BACKUP_TABLES, |page| write(sequence.rows(&page)))?;
        write(sequence.end(count))
    }

    /// Passes the pages of a new partition, as [`PartitionBackup::read_events`] takes them, to `write`.
    pub fn export_events<E: From<PartitionError>>(
        &self,
        id: PartitionId,
        write: impl FnMut(Bytes) -> Result<(), E>,
    ) -> Result<(), E> {
        export(&self.rows(SOURCES, id)?, &[EVENT], write).map(drop)
    }

    /// Returns the new partition of a file, or `None` if the backup does not have all of its bytes.
    pub fn partition_of_file(
        &self,
        source: PartitionId,
        content: &FileContent,
    ) -> Result<Option<PartitionId>, PartitionError> {
        let name = files::name_of(&self.rows(SOURCES, source)?, content)?;
        Ok(name.map(|name| name.partition(self.count)))
    }

    fn rows(&self, first: u32, id: PartitionId) -> Result<Rows, PartitionError> {
        Rows::current(&self.store, group(first, id))
    }

    /// Copies the rows of the source at `index` to the targets that own them.
    fn distribute(
        &self,
        source: &Rows,
        index: usize,
        targets: &[Rows],
    ) -> Result<(), PartitionError> {
        let mut batch = Batch::default();
        let mut bytes = 0;
        for table in BACKUP_TABLES {
            for row in source.scan_from(table, &[]) {
                let (suffix, value) = row?;
                let owners = match owner(table, &suffix, &value, self.count)? {
                    Owner::Partition(id) => std::slice::from_ref(&targets[usize::from(id.get())]),
                    Owner::Source => std::slice::from_ref(&targets[index]),
                    Owner::All => targets,
                    Owner::Rebuilt | Owner::Dropped => continue,
                };
                for target in owners {
                    if table != PARTITION || !derived::has_later_retained(target, &suffix, &value)?
                    {
                        batch.put(table, &target.prefix.key(&suffix), &value);
                        bytes += suffix.len() + value.len();
                    }
                }
                if bytes >= CHUNK_BYTES {
                    self.store.write(std::mem::take(&mut batch))?;
                    bytes = 0;
                }
            }
        }
        Ok(self.store.write(batch)?)
    }
}

fn group(first: u32, id: PartitionId) -> GroupId {
    GroupId(first + u32::from(id.get()))
}

/// Passes all rows of `tables` to `write` in pages, and returns their number.
fn export<E: From<PartitionError>>(
    rows: &Rows,
    tables: &[TableId],
    mut write: impl FnMut(Bytes) -> Result<(), E>,
) -> Result<u64, E> {
    let mut page = BytesMut::new();
    let mut count = 0;
    for table in tables {
        for row in rows.scan_from(*table, &[]) {
            let (suffix, value) = row?;
            chunk::put_row(&mut page, table.0, &suffix, &value);
            count += 1;
            if page.len() >= CHUNK_BYTES {
                write(page.split().freeze())?;
            }
        }
    }
    if !page.is_empty() {
        write(page.freeze())?;
    }
    Ok(count)
}
