//! Replaces both databases of a data folder atomically, from a node's point of view.
//!
//! ```text
//!  replacement.part/ is written ─► renamed to replacement/ ─► log/ and state/ ─► before-rescue/
//!                                  (the commit point)         replacement/log and state take their places
//! ```
//!
//! If a power cut interrupts the switch, it is completed when the folder is next opened.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use super::{LOG, STAGING, STATE};

/// Where new databases are assembled.
pub(crate) const UNFINISHED_FOLDER: &str = "replacement.part";
/// Where the replaced databases are kept.
pub(crate) const REPLACED_FOLDER: &str = "before-rescue";
const FINISHED_FOLDER: &str = "replacement";

/// Moves the closed databases in [`UNFINISHED_FOLDER`] into place.
pub(crate) fn commit(dir: &Path) -> io::Result<()> {
    File::open(dir.join(UNFINISHED_FOLDER))?.sync_all()?;
    rename(&dir.join(UNFINISHED_FOLDER), &dir.join(FINISHED_FOLDER))?;
    complete(dir)
}

/// Finishes a commit that has begun, if any.
pub(crate) fn complete(dir: &Path) -> io::Result<()> {
    refuse_foreign_content(dir)?;
    let finished = dir.join(FINISHED_FOLDER);
    if !finished.try_exists()? {
        return Ok(());
    }
    for name in [LOG, STATE] {
        if !finished.join(name).try_exists()? {
            continue;
        }
        if dir.join(name).try_exists()? {
            fs::create_dir_all(dir.join(REPLACED_FOLDER))?;
            rename(&dir.join(name), &dir.join(REPLACED_FOLDER).join(name))?;
        }
        rename(&finished.join(name), &dir.join(name))?;
    }
    fs::remove_dir_all(finished)
}

/// Completes a commit, and keeps a node from forming an empty hub where a restore was interrupted.
pub(super) fn before_start(dir: &Path) -> io::Result<()> {
    complete(dir)?;
    if dir.join(UNFINISHED_FOLDER).try_exists()? && !dir.join(STATE).try_exists()? {
        return Err(io::Error::other(
            "a restore into it was interrupted: run `roost restore` again, or empty it",
        ));
    }
    Ok(())
}

/// Refuses a folder that has no database yet, but has content under a name that a node would clean up.
fn refuse_foreign_content(dir: &Path) -> io::Result<()> {
    // RocksDB creates `LOG` first, and a copy of a database has `CURRENT`.
    let is_database = |folder: &Path| {
        ["LOG", "CURRENT"]
            .iter()
            .any(|name| folder.join(name).exists())
    };
    if is_database(&dir.join(STATE)) || is_database(&dir.join(FINISHED_FOLDER).join(STATE)) {
        return Ok(());
    }
    for folder in [LOG, STATE, STAGING, FINISHED_FOLDER].map(|name| dir.join(name)) {
        let mut entries = fs::read_dir(&folder).into_iter().flatten().flatten();
        if !is_database(&folder) && entries.any(|entry| entry.file_name() != "lost+found") {
            return Err(io::Error::other(format!(
                "{} has content that belongs to no node; choose an empty folder for storage.dir",
                folder.display()
            )));
        }
    }
    Ok(())
}

fn rename(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)?;
    let mut folders = [to, from].into_iter().filter_map(Path::parent);
    folders.try_for_each(|folder| File::open(folder)?.sync_all())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_interrupted_commit_leaves_both_old_databases_or_both_new_ones() {
        let steps = [
            (UNFINISHED_FOLDER, FINISHED_FOLDER),
            ("log", "before-rescue/log"),
            ("replacement/log", "log"),
            ("state", "before-rescue/state"),
            ("replacement/state", "state"),
        ];
        for done in 0..=steps.len() {
            let folder = tempfile::tempdir().unwrap();
            let dir = folder.path();
            fs::create_dir(dir.join(REPLACED_FOLDER)).unwrap();
            for name in [LOG, STATE] {
                fs::create_dir_all(dir.join(name).join("old")).unwrap();
                fs::write(dir.join(name).join("CURRENT"), "").unwrap();
                fs::create_dir_all(dir.join(UNFINISHED_FOLDER).join(name).join("new")).unwrap();
                fs::write(dir.join(UNFINISHED_FOLDER).join(name).join("CURRENT"), "").unwrap();
            }
            for (from, to) in &steps[..done] {
                fs::rename(dir.join(from), dir.join(to)).unwrap();
            }
            before_start(dir).unwrap();
            for name in [LOG, STATE] {
                let is_switched = done > 0;
                assert_eq!(dir.join(name).join("new").exists(), is_switched, "{done}");
                let old = dir.join(if is_switched { REPLACED_FOLDER } else { "." });
                assert!(old.join(name).join("old").exists(), "{done}");
            }
        }
    }

    #[test]
    fn a_node_refuses_to_start_after_an_interrupted_restore() {
        let folder = tempfile::tempdir().unwrap();
        fs::create_dir(folder.path().join(UNFINISHED_FOLDER)).unwrap();
        let refused = before_start(folder.path()).unwrap_err().to_string();
        assert!(refused.contains("roost restore"), "{refused}");
    }
}
