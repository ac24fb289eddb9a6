//! Checks at startup whether files of the Raft log were removed.

use std::io;
use std::path::{Path, PathBuf};

use roost_engine::{EngineError, find_lost_wal};
use roost_model::NodeId;

use super::{LOG, STATE};

/// Names the newest write-ahead log file until the node stops normally. It lies in the other database's folder, so that
/// it outlives the log's.
const MARKER: &str = "roost.running";
/// The marker's name once a rescue has opened the log without that file, which RocksDB then replaces.
const LOST_MARKER: &str = "roost.log-lost";

pub(super) fn marker(dir: &Path) -> PathBuf {
    dir.join(STATE).join(MARKER)
}

/// Fails if the log has lost acknowledged entries. Call it before opening the log.
pub(super) fn check(dir: &Path, me: NodeId) -> Result<(), EngineError> {
    let is_marked = dir.join(STATE).join(LOST_MARKER).exists();
    let marked = is_marked.then(|| dir.join(LOG).join("*.log"));
    match find_lost_wal(&dir.join(LOG), &marker(dir))?.or(marked) {
        Some(file) => {
            let file = file.display();
            Err(error(
                &format!("{file} is missing or empty, and the node did not stop normally"),
                me,
            ))
        }
        None => Ok(()),
    }
}

/// Makes [`check`] keep failing after the log is opened, if it fails now.
pub(crate) fn remember(dir: &Path) -> io::Result<()> {
    if find_lost_wal(&dir.join(LOG), &marker(dir))?.is_some() {
        std::fs::rename(marker(dir), dir.join(STATE).join(LOST_MARKER))?;
    }
    Ok(())
}

/// Adds the likely cause and the remedies to the description of a missing file.
pub(super) fn error(finding: &str, me: NodeId) -> EngineError {
    EngineError::Corruption(
        format!(
            "{finding}, so node {me} has lost acknowledged writes; a clean-up job or an incomplete copy is the likely \
             cause. Put the file back if you have it. Otherwise, if the other nodes have a quorum, run \
             `roost cluster remove --id {me}` and join under a new id; if not, use `roost rescue` or `roost restore`. \
             See \"Removed files\" in docs/operations/disks.md"
        )
        .into(),
    )
}
