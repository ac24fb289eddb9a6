//! Checksums of a replica's rows, one slice at a time. A slice holds its view only while it is read, so a pass over a
//! large partition may take hours without keeping deleted rows on the disk.

use bincode::{Decode, Encode};

use crate::digest::Digest;
use crate::error::PartitionError;
use crate::index_waiters::AwaitedView;
use crate::pack;
use crate::read_view::add_row;
use crate::shared::ExportGuard;
use crate::table::{EVENT, PARTITION_TABLES};

/// Where a slice begins; by default at the first row.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct RowCursor {
    /// The position among the partition's tables.
    table: u8,
    suffix: Vec<u8>,
}

/// The result of reading a slice. Consistent replicas return equal results at the same log entry.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct SliceChecksum {
    checksum: u64,
    /// Where the next slice begins; `None` after the last row.
    pub next: Option<RowCursor>,
}

/// A view of a replica as of one entry, which may still have to be applied.
#[derive(Debug)]
pub struct PendingView {
    pub(crate) view: AwaitedView,
    pub(crate) _guard: ExportGuard,
}

impl RowCursor {
    pub fn is_in_events(&self) -> bool {
        PARTITION_TABLES.get(usize::from(self.table)) == Some(&EVENT)
    }

    /// Returns the start of the next table.
    pub fn next_table(&self) -> Self {
        Self {
            table: self.table.saturating_add(1),
            suffix: Vec::new(),
        }
    }
}

impl PendingView {
    /// Checksums about `bytes` of rows, starting at `from`. Returns `None` if the entry has not been applied yet.
    ///
    /// # Errors
    /// Fails on a database error.
    pub fn checksum(
        self,
        from: &RowCursor,
        bytes: usize,
    ) -> Result<Option<SliceChecksum>, PartitionError> {
        let Some(view) = self.view.take() else {
            return Ok(None);
        };
        let mut digest = Digest::default();
        let mut read = 0;
        let mut next = None;
        for (number, table) in (0..).zip(PARTITION_TABLES).skip(from.table.into()) {
            let mut first = view.first_suffix(table);
            if number == from.table {
                first = first.max(from.suffix.clone());
            }
            view.walk(table, &first, true, |suffix, value| {
                if read >= bytes {
                    next = Some(RowCursor {
                        table: number,
                        suffix: suffix.to_vec(),
                    });
                    return false;
                }
                add_row(&mut digest, table, suffix, value);
                read += suffix.len();
                if table == EVENT && pack::is_pack(value) {
                    // This also finds a frame that was damaged before its checksum was computed.
                    digest.update(&[pack::open(value.to_vec().into()).is_ok().into()]);
                    read += pack::unpacked_len(value);
                } else {
                    read += value.len();
                }
                true
            })?;
            if next.is_some() {
                break;
            }
        }
        let checksum = digest.finish();
        Ok(Some(SliceChecksum { checksum, next }))
    }
}
