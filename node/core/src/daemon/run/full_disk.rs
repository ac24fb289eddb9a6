//! The advice for a node that exits because its disk is full.

use std::path::Path;

/// The system's text for `ENOSPC`. RocksDB errors carry only this text, not the error number.
const NO_SPACE: &str = "No space left on device";

/// The free space that a node needs to start: it rewrites the log's write-ahead files (at most 256 MiB) as tables, and
/// flushes the state that it replays (128 MiB at a time), before it can delete anything.
const STARTUP_SPACE_MIB: u64 = 512;

/// Adds the free space and the remedy to an error that a full disk has caused.
pub(super) fn explain(error: anyhow::Error, folder: &Path) -> anyhow::Error {
    if !format!("{error:#}").contains(NO_SPACE) {
        return error;
    }
    let Ok(disk) = rustix::fs::statvfs(folder) else {
        return error;
    };
    let free = disk.f_bavail.saturating_mul(disk.f_frsize) >> 20;
    error.context(format!(
        "the disk of {} has {free} MiB free, and the node needs space to start: make \
         {STARTUP_SPACE_MIB} MiB free, without deleting anything in that folder",
        folder.display()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_error_of_a_full_disk_gets_the_advice() {
        let message_for = |code| {
            let error = std::io::Error::from(code);
            format!("{:#}", explain(error.into(), &std::env::temp_dir()))
        };
        let full = message_for(rustix::io::Errno::NOSPC);
        assert!(
            full.contains("make 512 MiB free") && full.contains(NO_SPACE),
            "{full}"
        );
        assert!(!message_for(rustix::io::Errno::IO).contains("MiB"));
    }
}
