//! The private folder in which a restore converts its input.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use anyhow::Context as _;
use roost::signals::Signals;
use tempfile::TempDir;
use tokio::task::AbortHandle;

const INTERRUPTED_STATUS: i32 = 130;

/// A folder that is removed on drop. It holds the hub's keys, so until then a stop signal removes it and ends the
/// process.
#[derive(Debug)]
pub(crate) struct TempFolder {
    folder: TempDir,
    signal_handler: AbortHandle,
}

impl TempFolder {
    pub(super) fn create_in(parent: &Path) -> anyhow::Result<Self> {
        let mut signals = Signals::listen()?.without_hang_up();
        let folder = tempfile::Builder::new()
            .prefix("roost-restore-")
            .permissions(Permissions::from_mode(0o700))
            .tempdir_in(parent)
            .with_context(|| format!("cannot write to {}; use --temp-dir", parent.display()))?;
        let path = folder.path().to_owned();
        let signal_handler = tokio::spawn(async move {
            signals.stop().await;
            // Rename the folder first, so that the running replay cannot create files in it while it is being removed.
            let removed = path.with_extension("removed");
            let _ = fs::rename(&path, &removed).and_then(|()| fs::remove_dir_all(&removed));
            std::process::exit(INTERRUPTED_STATUS);
        });
        Ok(Self {
            folder,
            signal_handler: signal_handler.abort_handle(),
        })
    }

    pub(crate) fn path(&self) -> &Path {
        self.folder.path()
    }

    /// Removes the folder now. Open files stay readable, and a stop signal still ends the process.
    pub(crate) fn remove(&self) -> anyhow::Result<()> {
        fs::remove_dir_all(self.path())
            .with_context(|| format!("cannot remove {}", self.path().display()))
    }
}

impl Drop for TempFolder {
    fn drop(&mut self) {
        self.signal_handler.abort();
    }
}
