//! Zeros ahead of the write-ahead log's end, which make syncs cheaper.
//!
//! A sync of a file that has grown must also write the file system's metadata. RocksDB writes at its own file offset,
//! so it overwrites zeros that were appended through another descriptor. It removes the unused ones when it closes the
//! file, and [`records`] does so after a crash.

use std::fs::File;
use std::io::{self, Write as _};
use std::path::Path;

use crate::records;

/// Bytes of zeros that are appended at a time. Must stay well below RocksDB's file buffer of 1 MiB: a larger record
/// takes several system calls, and recovery expects a crash between them to leave a file that ends there.
pub(super) const STEP_BYTES: usize = 256 << 10;
/// Zeros double the bytes that reach the disk, which only pays if at least this many syncs share a step.
const MIN_WRITES_PER_STEP: usize = 16;

/// The zeros of one system call. Larger writes get larger folios in the page cache, which every sync has to walk.
static ZEROS: [u8; 32 << 10] = [0; 32 << 10];

/// Counts the writes of the current step.
#[derive(Debug, Default)]
pub(super) struct ZeroFill {
    /// Never more than RocksDB has written, so that unused zeros do not accumulate.
    bytes: usize,
    writes: usize,
}

impl ZeroFill {
    /// Counts a batch of `bytes`, and appends zeros if the previous ones are used up. The batch's sync covers them.
    pub(super) fn before_write(&mut self, database: &Path, bytes: usize) {
        if self.bytes >= STEP_BYTES {
            let min_writes = roost_model::experiment!("WAL_MIN_WRITES", MIN_WRITES_PER_STEP as u64);
            if self.writes >= min_writes as usize
                && roost_model::experiment!("WAL_ZEROS", 1) != 0
                && let Err(error) = append_zeros(database)
            {
                // The log works without zeros, and its own write reports a failing disk.
                tracing::debug!(%error, "cannot extend the write-ahead log with zeros");
            }
            *self = ZeroFill::default();
        }
        self.bytes += records::HEADER + bytes;
        self.writes += 1;
    }
}

fn append_zeros(database: &Path) -> io::Result<()> {
    let Some(newest) = records::logs(database)?.pop() else {
        return Ok(());
    };
    // Append mode cannot overwrite a record, even if RocksDB switches files meanwhile.
    let mut file = File::options().append(true).open(newest)?;
    let zeros =
        &ZEROS[..(roost_model::experiment!("WAL_CHUNK_KB", 32).clamp(4, 32) as usize) << 10];
    (0..STEP_BYTES / zeros.len()).try_for_each(|_| file.write_all(zeros))
}
