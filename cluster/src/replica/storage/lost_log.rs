//! Checks at startup whether files of the Raft log were removed.

use std::fs::{self, DirEntry};
use std::path::{Path, PathBuf};

use roost_engine::{EngineError, LogOptions, LogStore, find_lost_wal};
use roost_model::NodeId;

use super::{LOG, STAGING, STATE};

/// Names the newest write-ahead log file until the node stops normally. It lies in the other database's folder, so that
/// it outlives the log's.
const MARKER: &str = "roost.running";

pub(super) fn marker(dir: &Path) -> PathBuf {
    dir.join(STATE).join(MARKER)
}

/// Fails if the log has lost acknowledged entries. Call it before opening the log.
pub(super) fn check(dir: &Path, me: NodeId) -> Result<(), EngineError> {
    match find_lost_wal(&dir.join(LOG), &marker(dir))? {
        Some(file) => {
            let (file, marker) = (file.display(), marker(dir));
            Err(error(
                &format!(
                    "{file} is missing or empty, and the node did not stop normally according to {}",
                    marker.display()
                ),
                me,
            ))
        }
        None => Ok(()),
    }
}

/// Opens what remains of a log for which [`check`] fails, or returns `None` for a complete log.
pub(crate) fn open_remains(dir: &Path) -> Result<Option<LogStore>, EngineError> {
    let lost = find_lost_wal(&dir.join(LOG), &marker(dir))?;
    lost.map(|_| open_copy(dir)).transpose()
}

/// Opens a copy of the log up to its first damaged write, or an empty log if other files are damaged. Opening the original
/// would hide a loss, and make it permanent.
pub(crate) fn open_copy(dir: &Path) -> Result<LogStore, EngineError> {
    let copy = dir.join(STAGING).join(LOG);
    let open = |files: Vec<DirEntry>| {
        if copy.exists() {
            fs::remove_dir_all(&copy)?;
        }
        fs::create_dir_all(&copy)?;
        for file in files.iter().filter(|file| file.path().is_file()) {
            fs::copy(file.path(), copy.join(file.file_name()))?;
        }
        LogStore::open_truncated(&copy, LogOptions::default())
    };
    let files = fs::read_dir(dir.join(LOG)).into_iter().flatten().flatten();
    match open(files.collect()) {
        // The tables are consistent without any log.
        Err(EngineError::Corruption(_)) => open(Vec::new()),
        opened => opened,
    }
}

/// Adds the likely cause and the remedies to the description of a missing file.
pub(super) fn error(finding: &str, me: NodeId) -> EngineError {
    EngineError::Corruption(
        format!(
            "{finding}, so node {me} has lost acknowledged writes; a clean-up job or an incomplete copy is the likely \
             cause. Put the file back if you have it. Otherwise, if the other nodes have a quorum, run \
             `roost cluster remove --id {me}` and join under a new id; if not, use `roost rescue` or `roost restore`. \
             A node can do without a file of events: see \"Removed files\" in docs/operations/disks.md"
        )
        .into(),
    )
}
