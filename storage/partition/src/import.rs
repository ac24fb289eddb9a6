//! Stages another replica's snapshot alongside the live data.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use roost_engine::{BulkWriter, StateStore, TableId};
use roost_model::PartitionId;

use crate::chunk::{self, Content, Sequence};
use crate::error::{PartitionError, SnapshotError};
use crate::event_copy::EventReceiver;
use crate::position::Applied;
use crate::shared::Shared;
use crate::table::partition_row::{self, PartitionRow};
use crate::table::prefix::{Prefix, is_stream_row};
use crate::table::tail::{self, Tail};
use crate::table::{PARTITION, PARTITION_TABLES, membership};

/// Gives concurrent imports distinct directories.
static NEXT: AtomicU64 = AtomicU64::new(0);

/// The receiving end of an [`Export`](crate::Export). Writes files; the partition ingests them in
/// [`Partition::adopt`](crate::Partition::adopt). Dropping the import earlier deletes them, except for the
/// events that it has staged.
#[derive(Debug)]
pub struct Import {
    store: StateStore,
    shared: Arc<Shared>,
    /// The snapshot's partition row.
    row: PartitionRow,
    tail: Tail,
    events: Option<EventReceiver>,
    received_bytes: u64,
    prefix: Prefix,
    sequence: Sequence,
    writer: Option<BulkWriter>,
    rows: u64,
    /// The table and key (without the replica's prefix) of the last row, for checking the order.
    last: Option<(u8, Bytes)>,
    applied: Applied,
    complete: bool,
    files: Option<Files>,
    directory: Directory,
}

/// The progress of an import, in uncompressed bytes.
#[derive(Debug, Clone, Copy, Default)]
pub struct ImportProgress {
    /// The events that the replica had before.
    pub reused: u64,
    pub received: u64,
    /// An estimate; `None` if the stream has no plan.
    pub total: Option<u64>,
}

type Files = Vec<(TableId, Vec<PathBuf>)>;

/// A complete import, ready to become current.
#[derive(Debug)]
pub(crate) struct Staged {
    pub(crate) prefix: Prefix,
    pub(crate) events: Option<EventReceiver>,
    pub(crate) applied: Applied,
    pub(crate) files: Files,
    /// Keeps the staging directory until the files are ingested.
    _directory: Directory,
}

/// A directory that is removed on drop.
#[derive(Debug)]
struct Directory(PathBuf);

impl Import {
    pub(crate) fn new(
        store: &StateStore,
        shared: &Arc<Shared>,
        partition: PartitionId,
        prefix: Prefix,
        staging: &Path,
    ) -> Result<Self, PartitionError> {
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let path = staging.join(format!("import-{}-{number}", prefix.group().0));
        let directory = Directory(path);
        let writer = store.bulk_writer(&directory.0)?;
        Ok(Self {
            store: store.clone(),
            shared: Arc::clone(shared),
            row: PartitionRow::new(partition),
            tail: Tail::default(),
            events: None,
            received_bytes: 0,
            prefix,
            sequence: Sequence::default(),
            writer: Some(writer),
            rows: 0,
            last: None,
            applied: Applied::default(),
            complete: false,
            files: None,
            directory,
        })
    }

    /// Adds the next chunk, in export order.
    ///
    /// # Errors
    /// [`PartitionError::Snapshot`] for a chunk that is corrupt, cut off or out of order,
    /// [`PartitionError::OtherPartition`] for another partition's data, or a file error. The import must then be
    /// discarded.
    pub fn push(&mut self, chunk: Bytes) -> Result<(), PartitionError> {
        if self.complete {
            return Err(SnapshotError::AfterEnd.into());
        }
        let chunk = chunk::decompress(chunk)?;
        let is_first = self.received_bytes == 0;
        self.received_bytes += chunk::uncompressed_len(&chunk)? as u64;
        match self.sequence.open(chunk)? {
            Content::Plan(plan) if is_first => {
                let events =
                    EventReceiver::begin(&self.store, &self.shared, &self.directory.0, &plan)?;
                self.prefix = self.prefix.with_stream(events.prefix.copy());
                self.events = Some(events);
                Ok(())
            }
            Content::Plan(_) => Err(SnapshotError::Malformed.into()),
            Content::Events(page) => self
                .events
                .as_mut()
                .ok_or(SnapshotError::Malformed)?
                .push(page),
            Content::Rows(mut content) => {
                while let Some((table, suffix, value)) = chunk::take_row(&mut content)? {
                    self.put(table, suffix, &value)?;
                }
                Ok(())
            }
            Content::End { rows, .. } if rows == self.rows => {
                self.complete = true;
                Ok(())
            }
            Content::End { .. } => Err(SnapshotError::CountMismatch.into()),
        }
    }

    /// Checks that the stream is complete and closes the files. Idempotent.
    ///
    /// # Errors
    /// Fails with [`SnapshotError::Incomplete`] if the last chunk is missing, or on a file error.
    pub fn finish(&mut self) -> Result<(), PartitionError> {
        if !self.complete {
            return Err(SnapshotError::Incomplete.into());
        }
        if let Some(events) = &self.events {
            let end = self.tail.start_or(self.row.next);
            events.finish(&(self.row.begin..end), self.row.position)?;
        }
        if let Some(writer) = self.writer.take() {
            self.files = Some(writer.finish()?);
        }
        Ok(())
    }

    /// Returns the position and membership in the received rows; complete after [`Import::finish`].
    pub fn applied(&self) -> &Applied {
        &self.applied
    }

    pub(crate) fn into_staged(self) -> Result<Staged, PartitionError> {
        let files = self.files.ok_or(SnapshotError::Incomplete)?;
        Ok(Staged {
            prefix: self.prefix,
            events: self.events,
            applied: self.applied,
            files,
            _directory: self.directory,
        })
    }

    fn put(&mut self, number: u8, suffix: Bytes, value: &[u8]) -> Result<(), PartitionError> {
        let table = PARTITION_TABLES
            .into_iter()
            .find(|table| table.0 == usize::from(number))
            .filter(|table| self.events.is_none() || !is_stream_row(*table, &suffix))
            .ok_or(SnapshotError::Malformed)?;
        if self
            .last
            .as_ref()
            .is_some_and(|last| *last >= (number, suffix.clone()))
        {
            return Err(SnapshotError::Unsorted.into());
        }
        if table == PARTITION && suffix[..] == partition_row::KEY_SUFFIX {
            self.row = PartitionRow::decode(self.row.partition, value)?;
            self.applied.position = self.row.position;
        } else if table == PARTITION && suffix[..] == membership::KEY_SUFFIX {
            self.applied.membership = Some(membership::decode(value)?);
        } else if tail::is_row(table, &suffix) {
            self.tail.add_row(&suffix, Bytes::copy_from_slice(value))?;
        }
        let writer = self.writer.as_mut().ok_or(SnapshotError::AfterEnd)?;
        writer.put(table, &self.prefix.key(&suffix), value)?;
        self.rows += 1;
        self.last = Some((number, suffix));
        Ok(())
    }
}

impl Import {
    /// Returns how much of the snapshot has arrived.
    pub fn progress(&self) -> ImportProgress {
        let planned = self.events.as_ref().map(EventReceiver::planned_bytes);
        ImportProgress {
            reused: planned.map_or(0, |(reused, _)| reused),
            received: self.received_bytes,
            total: planned.map(|(_, total)| total),
        }
    }

    /// Ends an import whose stream has broken off, and stores its events for the next one. No chunk may have failed.
    ///
    /// # Errors
    /// Fails on a database error, or if the replica has changed meanwhile.
    pub fn suspend(mut self) -> Result<(), PartitionError> {
        if let Some(events) = &mut self.events {
            events.store_pending()?;
            self.store.flush()?;
        }
        Ok(())
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        if let Err(error) = std::fs::remove_dir_all(&self.0)
            && error.kind() != std::io::ErrorKind::NotFound
        {
            tracing::warn!(directory = %self.0.display(), %error, "failed to remove a staging directory");
        }
    }
}
