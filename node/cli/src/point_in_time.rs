//! `--at`: makes an archive readable as an ordinary backup.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use clap::Args;
use roost::archive::{Archive, RestoreTime, StoreArgs, is_archive};
use roost::backup::{InputArgs, Output, is_backup};
use roost::output::Bar;
use roost::replay::{Scope, replay};
use roost::signals::Signals;
use tempfile::TempDir;
use tokio::runtime::Handle;

/// The default folder for temporary files. Unlike `/tmp`, it is on disk on all common systems.
const DEFAULT_TEMP_DIR: &str = "/var/tmp";
const INTERRUPTED_STATUS: i32 = 130;

// Not a doc comment, which would replace the command's description.
#[derive(Debug, Args)]
pub(crate) struct PointArgs {
    /// Read an archive of `roost backup --follow` as of this time, such as 2026-05-01T10:00:00Z, or `latest`
    #[arg(long, value_name = "TIME")]
    pub(crate) at: Option<RestoreTime>,

    /// The timeline, if several cover that time; `roost backup list` shows them
    #[arg(long, value_name = "ID", requires = "at")]
    timeline: Option<String>,

    /// The folder in which --at and --partitions keep up to four unencrypted copies of the hub [default: $TMPDIR, else
    /// /var/tmp]
    #[arg(long, value_name = "DIR", requires = "conversion")]
    temp_dir: Option<PathBuf>,

    #[command(flatten)]
    store: StoreArgs,
}

impl PointArgs {
    /// Replays the archive that `input` names, and points `input` to the resulting backup. It is written to `out`, or
    /// else to a file in the returned folder. Does nothing for an ordinary backup.
    pub(crate) async fn resolve(
        &self,
        input: &mut InputArgs,
        scope: Scope,
        out: Option<&Path>,
    ) -> anyhow::Result<Option<TempDir>> {
        let name = input.file.display().to_string();
        let Some(at) = self.at else {
            ensure!(
                !is_archive(&input.file),
                "cannot read {name}: it is a folder, not a file; for an archive, add --at TIME or --at latest"
            );
            self.store.require_unused()?;
            return Ok(None);
        };
        ensure!(
            is_archive(&input.file),
            "--at needs the folder or bucket of `roost backup --follow`, and {name} is neither"
        );
        if let Some(out) = out {
            ensure!(
                !out.is_file() || is_backup(out),
                "{} exists and is not a backup; give --out another name",
                out.display()
            );
        }
        let archive = Archive::open(&input.file, &self.store)?;
        let plan = Box::pin(archive.resolve(at, self.timeline.as_deref())).await?;
        let folder = self.create_folder()?;
        Bar::bytes(None).note(&format!(
            "replaying timeline {} up to {} in {}",
            plan.timeline,
            plan.at.to_iso(),
            folder.path().display()
        ));
        let work = tempfile::tempdir_in(folder.path())?;
        let file = out.map_or_else(|| folder.path().join("replayed.backup"), Path::to_owned);
        let output = Output::open(&file, Vec::new())?;
        let key = input.key.clone();
        let runtime = Handle::current();
        let replaying = tokio::task::spawn_blocking(move || {
            let replayed = replay(&plan, key.as_deref(), &scope, work.path(), |frame| {
                runtime.block_on(output.write(frame))
            });
            runtime.block_on(output.close()).and(replayed)
        });
        replaying
            .await?
            .with_context(|| format!("cannot replay {archive}"))?;
        input.file = file;
        Ok(Some(folder))
    }

    /// Creates a private folder. It will hold the hub's keys, so a stop signal removes it too.
    pub(crate) fn create_folder(&self) -> anyhow::Result<TempDir> {
        let parent = self
            .temp_dir
            .clone()
            .or_else(|| std::env::var_os("TMPDIR").map(PathBuf::from))
            .unwrap_or_else(|| DEFAULT_TEMP_DIR.into());
        let mut signals = Signals::listen()?.without_hang_up();
        let folder = tempfile::Builder::new()
            .prefix("roost-restore-")
            .permissions(Permissions::from_mode(0o700))
            .tempdir_in(&parent)
            .with_context(|| format!("cannot write to {}; use --temp-dir", parent.display()))?;
        let path = folder.path().to_owned();
        tokio::spawn(async move {
            signals.stop().await;
            // Rename the folder first, so that the running replay cannot create files in it while it is being removed.
            let removed = path.with_extension("removed");
            let _ = fs::rename(&path, &removed).and_then(|()| fs::remove_dir_all(&removed));
            std::process::exit(INTERRUPTED_STATUS);
        });
        Ok(folder)
    }
}
