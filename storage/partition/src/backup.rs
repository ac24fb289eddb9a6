//! Streaming validation and restore of one partition's part of a backup.
//!
//! ```text
//!  rows     the chunks of an export without events and indexes: the partition at one entry of its log
//!  events   pages of packs and batches, up to where the stream ended at that entry
//!  files    the bytes of the files that the rows name; the caller reads and stores these
//! ```
//!
//! Retention continues during a backup. A gap between pages means that the hub deleted all earlier events, so the
//! restore drops them too.
//!
//! The rows of a base include the [tail], so that replaying the log yields the same packs as at the
//! source. Its pages end where that tail starts.

mod check;
mod files;
mod jobs;
mod staged_events;

use std::ops::Range;

use bytes::Bytes;
use roost_engine::{Batch, GroupId, StateStore, TableId};
use roost_model::file::StoredFile;
use roost_model::kv::Keyspace;
use roost_model::plain::Login;
use roost_model::{
    BatchHeader, DeviceId, Identity, IdentityRecord, PartitionId, SequenceNumber, Timestamp, Twin,
};

pub use self::files::BackupFiles;
pub use self::jobs::suspend_jobs;
use crate::chunk::{self, Content, Sequence};
use crate::error::{PartitionError, SnapshotError};
use crate::table::mark::{self, Mark};
use crate::table::partition_row::{self, PartitionRow};
use crate::table::rows::Rows;
use crate::table::tail::{self, Tail};
use crate::table::{self, EVENT, IDENTITY, PARTITION, TWIN, entry, event, window};
use crate::{hub, page};

/// Validates one partition's part of a backup, and tracks how much of it has been read.
#[derive(Debug)]
pub struct PartitionBackup {
    sequence: Sequence,
    rows: u64,
    has_all_rows: bool,
    row: PartitionRow,
    tail: Tail,
    /// The latest contiguous range of sequence numbers received; `events` counts the events in it.
    received: Range<SequenceNumber>,
    events: u64,
    /// The time of the first row in `received`.
    first_enqueued_at: Option<Timestamp>,
    files: BackupFiles,
}

/// A stored row, as a backup holds it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackupRow {
    table: TableId,
    suffix: Bytes,
    value: Bytes,
}

/// The numbers of items in a backup.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct BackupCounts {
    pub devices: u64,
    pub modules: u64,
    /// Queued cloud-to-device messages.
    pub messages: u64,
    pub dead_letters: u64,
    pub events: u64,
}

// === impl PartitionBackup ===

impl PartitionBackup {
    pub fn new(partition: PartitionId) -> Self {
        Self {
            sequence: Sequence::default(),
            rows: 0,
            has_all_rows: false,
            row: PartitionRow::new(partition),
            tail: Tail::default(),
            received: SequenceNumber::FIRST..SequenceNumber::FIRST,
            events: 0,
            first_enqueued_at: None,
            files: BackupFiles::default(),
        }
    }

    /// Validates the next chunk and returns its rows.
    ///
    /// # Errors
    /// Fails if the chunk is corrupt, out of order, or of another partition.
    pub fn read_rows(&mut self, chunk: Bytes) -> Result<Vec<BackupRow>, PartitionError> {
        if self.has_all_rows {
            return Err(SnapshotError::AfterEnd.into());
        }
        let rows = match self.sequence.open(chunk)? {
            Content::Rows(content) => BackupRow::split(content, &table::BASE_TABLES)?,
            Content::End { rows, .. } if rows == self.rows => {
                self.tail.check(&self.row)?;
                self.has_all_rows = true;
                Vec::new()
            }
            Content::End { .. } => return Err(SnapshotError::CountMismatch.into()),
            Content::Plan(_) | Content::Events(_) => return Err(SnapshotError::Malformed.into()),
        };
        self.rows += rows.len() as u64;
        for row in rows.iter().filter(|row| row.table == PARTITION) {
            self.files.track_row(&row.suffix, &row.value)?;
            if tail::is_row(row.table, &row.suffix) {
                self.tail
                    .add_row(&row.suffix, Bytes::copy_from_slice(&row.value))?;
            }
        }
        let is_partition_row = |row: &&BackupRow| {
            row.table == PARTITION && row.suffix[..] == partition_row::KEY_SUFFIX
        };
        if let Some(stored) = rows.iter().find(is_partition_row) {
            self.row = PartitionRow::decode(self.row.partition, &stored.value)?;
            check::counters(&self.row)?;
            self.received = self.row.begin..self.row.begin;
        }
        Ok(rows)
    }

    /// Returns approximately when the oldest event that was read was enqueued.
    pub fn oldest_event(&self) -> Option<Timestamp> {
        let in_tail = self.tail.batches.first().map(|it| it.header.enqueued_at);
        self.first_enqueued_at.or(in_tail)
    }

    /// Validates the next page of events and returns its rows.
    ///
    /// # Errors
    /// Fails if the page is corrupt, or has events that are not [missing](Self::missing_events).
    pub fn read_events(&mut self, page: Bytes) -> Result<Vec<BackupRow>, PartitionError> {
        self.require_all_rows()?;
        let end = self.tail_start();
        // The last pack may have been filled after the rows were read. A backup of release 0.6 also repeats the tail.
        let has_surplus = |row: page::PageRow<'_>| {
            row.header.next_sequence() > end && (row.is_pack() || end < self.row.next)
        };
        let surplus = page::rows(&page).skip_while(|row| !has_surplus(*row));
        let (whole, last) =
            page.split_at(page.len() - surplus.map(|row| row.bytes.len()).sum::<usize>());
        let mut rows = BackupRow::split(page.slice_ref(whole), &[EVENT])?;
        rows.extend(BackupRow::split(
            page::unpack(&page.slice_ref(last), end)?,
            &[EVENT],
        )?);
        for (index, row) in rows.iter().enumerate() {
            let header = event::decode_header(&row.suffix, &row.value)?;
            if index == 0 && header.base_sequence > self.received.end {
                self.received = header.base_sequence..header.base_sequence;
                (self.events, self.first_enqueued_at) = (0, None);
            }
            self.first_enqueued_at.get_or_insert(header.enqueued_at);
            if header.next_sequence() > end {
                return Err(PartitionError::EventMissing(self.received.end));
            }
            event::advance(&mut self.received.end, &row.suffix, &row.value)?;
            if row.value.len() > BatchHeader::LEN {
                self.events += u64::from(header.count);
            }
        }
        Ok(rows)
    }

    /// # Errors
    /// [`SnapshotError::Incomplete`] before the last chunk of rows.
    pub fn require_all_rows(&self) -> Result<(), PartitionError> {
        if self.has_all_rows {
            Ok(())
        } else {
            Err(SnapshotError::Incomplete.into())
        }
    }

    /// Returns the range of events that existed when the rows were exported and have not been received.
    pub fn missing_events(&self) -> Range<SequenceNumber> {
        self.received.end..self.tail_start()
    }

    fn tail_start(&self) -> SequenceNumber {
        self.tail.start_or(self.row.next)
    }

    /// Returns the position of the last log entry that the rows reflect.
    pub fn position(&self) -> Option<crate::position::Position> {
        self.row.position
    }

    /// Returns whether the log can be replayed on the received data. That needs the events from which the sessions'
    /// deduplication state is rebuilt, which retention may delete during a backup.
    pub fn is_exact(&self) -> bool {
        let needed = self.row.sessions_written_at;
        let has_events = self.missing_events().is_empty() && self.received.start <= needed;
        self.has_all_rows && (needed == self.tail_start() || has_events)
    }

    /// Returns the files that the rows refer to, whose content the backup should contain.
    pub fn files(&self) -> &BackupFiles {
        &self.files
    }

    pub fn files_mut(&mut self) -> &mut BackupFiles {
        &mut self.files
    }

    /// Returns the approximate size of the partition's events.
    pub fn event_bytes(&self) -> u64 {
        self.row
            .appended_bytes
            .saturating_sub(self.row.trimmed_bytes)
    }

    /// Adds to `counts` the items that could be restored from the data received so far.
    pub fn count(&self, counts: &mut BackupCounts) {
        counts.devices += self.row.devices;
        counts.modules += self.row.modules;
        counts.messages += self.row.queued;
        counts.dead_letters += self.row.dead_letters;
        counts.events += self.row.next.get().saturating_sub(self.tail_start().get());
        if self.missing_events().is_empty() {
            counts.events += self.events;
        }
    }

    /// Completes a restore after all rows are [written](BackupRow::write_all): trims the stream to the events received,
    /// and drops files whose content is missing. The group can be opened after a [fork](crate::fork()).
    ///
    /// # Errors
    /// Rows are missing; a database error.
    pub fn finish_restore(&self, store: &StateStore, group: GroupId) -> Result<(), PartitionError> {
        self.require_all_rows()?;
        self.files.drop_missing(&Rows::current(store, group)?)?;
        self.trim_to_received_events(store, group)
    }

    /// Trims the stream of a closed group to the events received. The group can then be opened. If the backup
    /// [is exact](Self::is_exact), the entries that follow it have the same effect as at the source.
    ///
    /// # Errors
    /// Fails on a database error.
    pub fn trim_to_received_events(
        &self,
        store: &StateStore,
        group: GroupId,
    ) -> Result<(), PartitionError> {
        let rows = Rows::current(store, group)?;
        let mut row = self.row;
        if self.missing_events().is_empty() {
            row.begin = self.received.start;
            let mark = Mark::at_or_before(&rows, row.begin)?;
            row.trimmed_bytes = row.trimmed_bytes.max(mark.map_or(0, |mark| mark.bytes));
        } else {
            row.begin = self.tail_start();
            row.trimmed_bytes = row.appended_bytes.saturating_sub(self.tail.record_bytes());
        }
        if row.begin == self.row.begin {
            return Ok(());
        }
        row.sessions_written_at = row.sessions_written_at.max(row.begin);
        let key = |suffix: &[u8]| rows.prefix.key(suffix);
        let from = self.row.begin;
        let to = row.begin;
        let mut batch = Batch::default();
        let event_key = |sequence| rows.key(EVENT, &event::suffix(sequence));
        batch.delete_range(EVENT, &event_key(from), &event_key(to));
        batch.delete_range(
            PARTITION,
            &key(&mark::suffix(from)),
            &key(&mark::suffix(to.next())),
        );
        window::retain(&rows, to, row.next, &mut batch)?;
        batch.put(PARTITION, &key(&partition_row::KEY_SUFFIX), &row.encode());
        Ok(store.write(batch)?)
    }
}

// === impl BackupRow ===

impl BackupRow {
    /// Returns the size of the key and value.
    pub fn size(&self) -> usize {
        self.suffix.len() + self.value.len()
    }

    fn split(mut content: Bytes, tables: &[TableId]) -> Result<Vec<Self>, SnapshotError> {
        let mut rows = Vec::new();
        while let Some((table, suffix, value)) = chunk::take_row(&mut content)? {
            let table = TableId(usize::from(table));
            if !tables.contains(&table) {
                return Err(SnapshotError::Malformed);
            }
            rows.push(Self {
                table,
                suffix,
                value,
            });
        }
        Ok(rows)
    }

    /// Writes rows to a group that is not open.
    ///
    /// # Errors
    /// Fails on a database error.
    pub fn write_all(
        rows: &[Self],
        store: &StateStore,
        group: GroupId,
    ) -> Result<(), PartitionError> {
        hub::ensure_event_shard(store, group)?;
        let stored = Rows::current(store, group)?;
        let mut batch = Batch::default();
        for row in rows {
            batch.put(row.table, &stored.key(row.table, &row.suffix), &row.value);
        }
        Ok(store.write(batch)?)
    }

    /// Returns whether the row holds the record, the twin or the login of this device, or of one of its modules.
    pub fn describes(&self, device: &DeviceId) -> bool {
        if let Some(key) = self.login_key() {
            return key == device.as_str().as_bytes();
        }
        [IDENTITY, TWIN].contains(&self.table)
            && table::identity::device_part(&self.suffix) == table::identity::device_key(device)
    }

    /// Returns the record, if this is an identity row.
    ///
    /// # Errors
    /// Fails if the row is corrupt.
    pub fn identity(&self) -> Result<Option<IdentityRecord>, PartitionError> {
        (self.table == IDENTITY)
            .then(|| table::identity::decode(&self.value))
            .transpose()
    }

    /// Returns the identity and its twin, if this is a twin row.
    ///
    /// # Errors
    /// Fails if the row is corrupt.
    pub fn twin(&self) -> Result<Option<(Identity, Twin)>, PartitionError> {
        if self.table != TWIN {
            return Ok(None);
        }
        let twin = table::twin::decode(self.value.clone())?;
        twin.view()
            .check()
            .map_err(|error| PartitionError::row("twin", error))?;
        Ok(Some((table::identity::parse_key(&self.suffix)?, twin)))
    }

    /// Returns the device and its plain MQTT login, if this is a login row.
    ///
    /// # Errors
    /// Fails if the row is corrupt.
    pub fn login(&self) -> Result<Option<(DeviceId, Login)>, PartitionError> {
        let Some(device) = self.login_key() else {
            return Ok(None);
        };
        let device = DeviceId::parse(&String::from_utf8_lossy(device))
            .map_err(|error| PartitionError::row("login", error))?;
        Ok(Some((device, entry::decode_internal(&self.value)?)))
    }

    /// Returns the file, if this is a file row.
    ///
    /// # Errors
    /// Fails if the row is corrupt.
    pub fn file(&self) -> Result<Option<StoredFile>, PartitionError> {
        if self.table != PARTITION {
            return Ok(None);
        }
        table::file::file_in(&self.suffix, &self.value)
    }

    fn login_key(&self) -> Option<&[u8]> {
        let key = self
            .suffix
            .strip_prefix(&[entry::TAG, Keyspace::Login as u8]);
        key.filter(|_| self.table == PARTITION)
    }

    /// Checks that the row decodes fully.
    ///
    /// # Errors
    /// Fails if the row is corrupt.
    pub fn check(&self) -> Result<(), PartitionError> {
        check::row(self.table, &self.suffix, &self.value)?;
        self.identity()?;
        self.twin().map(drop)
    }
}
