//! Exports a partition snapshot for another replica.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use roost_engine::{EngineError, TableId};
use roost_model::PartitionId;

use crate::chunk::{self, Sequence};
use crate::error::PartitionError;
use crate::event_copy::{EventSender, HeldEvents};
use crate::position::Applied;
use crate::read_view::ReadView;
use crate::shared::{ExportGuard, Shared};
use crate::table::rows::Rows;
use crate::table::{BASE_TABLES, is_site_row, tail};

/// A chunk is closed once it has this many bytes.
const CHUNK_BYTES: usize = 256 << 10;

/// A consistent view of a partition, as a stream of chunks. Holds one chunk in memory at a time; the exported rows stay
/// on disk until it is dropped.
#[derive(Debug)]
pub struct Export {
    view: ReadView,
    tables: &'static [TableId],
    includes_site_rows: bool,
    includes_tail: bool,
    /// Whether the rows include the events and their index.
    includes_stream: bool,
    /// Sends the missing events before the rows.
    events: Option<EventSender>,
    source: Rows,
    sequence: Sequence,
    rows: u64,
    cursor: Cursor,
    _guard: ExportGuard,
}

/// The position at which the export resumes.
#[derive(Debug)]
enum Cursor {
    /// At the key `from` (without the replica's prefix) in the table with index `table`.
    Rows { table: usize, from: Vec<u8> },
    /// All rows were exported, and the end chunk is next.
    EndChunk,
    /// The end chunk was returned.
    Exhausted,
}

impl Export {
    /// Sends the events that the receiver lacks before the other rows, and compresses all chunks. Must precede the first
    /// chunk.
    ///
    /// # Errors
    /// Fails on a database error or corrupt rows.
    pub fn resume(&mut self, held: &HeldEvents) -> Result<(), PartitionError> {
        let other_bytes = self.source.disk_bytes(&BASE_TABLES, false)?;
        self.events = Some(EventSender::new(&self.view, held, other_bytes)?);
        self.includes_stream = false;
        Ok(())
    }

    /// Ends after the events of [`Export::resume`]. The receiver stages them for a later export.
    pub fn without_rows(mut self) -> Self {
        self.cursor = Cursor::Exhausted;
        self
    }

    /// Omits the index of events from the rows of a backup.
    pub fn without_event_index(mut self) -> Self {
        self.includes_stream = false;
        self
    }
}

impl Export {
    pub(crate) fn new(
        rows: &Rows,
        partition: PartitionId,
        shared: &Arc<Shared>,
        tables: &'static [TableId],
    ) -> Result<Self, PartitionError> {
        let guard = shared.export_guard();
        let view = ReadView::new(rows.store.view(), rows.prefix, partition)?;
        let cursor = Cursor::Rows {
            table: 0,
            from: Vec::new(),
        };
        Ok(Self {
            view,
            tables,
            includes_site_rows: true,
            includes_tail: true,
            includes_stream: true,
            events: None,
            source: rows.clone(),
            sequence: Sequence::default(),
            rows: 0,
            cursor,
            _guard: guard,
        })
    }

    /// Omits the rows that are valid only in this cluster.
    pub(crate) fn without_site_rows(mut self) -> Self {
        self.includes_site_rows = false;
        self
    }

    pub(crate) fn without_tail(mut self) -> Self {
        self.includes_tail = false;
        self
    }

    /// Returns the snapshot's log position and membership.
    pub fn applied(&self) -> &Applied {
        self.view.applied()
    }

    /// Returns the next chunk, about 256 KiB; `None` after the last. Reads the disk.
    ///
    /// # Errors
    /// Fails on a database error.
    pub fn next_chunk(&mut self) -> Result<Option<Bytes>, PartitionError> {
        let Some(events) = &mut self.events else {
            return self.next_rows();
        };
        let chunk = match events.next_chunk(&self.view, &mut self.sequence, CHUNK_BYTES)? {
            None => self.next_rows()?,
            page => page,
        };
        let compressed = chunk.map(|chunk| chunk::compress(&chunk)).transpose();
        Ok(compressed.map_err(EngineError::from)?)
    }

    fn next_rows(&mut self) -> Result<Option<Bytes>, PartitionError> {
        let mut content = BytesMut::new();
        while content.len() < CHUNK_BYTES {
            let Cursor::Rows {
                table: number,
                from,
            } = &self.cursor
            else {
                break;
            };
            let Some(table) = self.tables.get(*number) else {
                self.cursor = Cursor::EndChunk;
                break;
            };
            let mut next = Vec::new();
            let mut rows = 0;
            let finished =
                self.view
                    .walk(*table, from, self.includes_stream, |suffix, value| {
                        if content.len() >= CHUNK_BYTES {
                            next = suffix.to_vec();
                            return false;
                        }
                        if (!self.includes_site_rows && is_site_row(*table, suffix))
                            || (!self.includes_tail && tail::is_row(*table, suffix))
                        {
                            return true;
                        }
                        chunk::put_row(&mut content, table.0, suffix, value);
                        rows += 1;
                        true
                    })?;
            self.rows += rows;
            self.cursor = if finished {
                let from = self
                    .tables
                    .get(number + 1)
                    .map(|t| self.view.first_suffix(*t));
                Cursor::Rows {
                    table: number + 1,
                    from: from.unwrap_or_default(),
                }
            } else {
                Cursor::Rows {
                    table: *number,
                    from: next,
                }
            };
        }
        if !content.is_empty() {
            return Ok(Some(self.sequence.rows(&content)));
        }
        match std::mem::replace(&mut self.cursor, Cursor::Exhausted) {
            Cursor::Exhausted => Ok(None),
            _ => Ok(Some(self.sequence.end(self.rows))),
        }
    }
}
