//! Copies uploaded files from other surviving nodes. Equal names imply equal content, so existing files are kept.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use roost::daemon::config::DEFAULT_FILES_FOLDER;

/// Copies the uploaded files of the data folders `others` into `local_dir`.
pub(super) fn gather(local_dir: &Path, others: &[PathBuf]) -> anyhow::Result<()> {
    let sources = others.iter().map(|other| other.join(DEFAULT_FILES_FOLDER));
    for source in sources.filter(|source| source.is_dir()) {
        let merged = merge(&source, local_dir, &local_dir.join("rescue.part"));
        let synced = merged.and_then(|()| Ok(rustix::fs::syncfs(File::open(local_dir)?)?));
        synced.with_context(|| {
            format!(
                "cannot copy the files in {} to {}",
                source.display(),
                local_dir.display()
            )
        })?;
    }
    Ok(())
}

fn merge(from: &Path, to: &Path, part: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let source = entry.path();
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            merge(&source, &target, part)?;
        } else if !target.exists() && fs::hard_link(&source, &target).is_err() {
            fs::copy(&source, part)?;
            fs::rename(part, &target)?;
        }
    }
    Ok(())
}
