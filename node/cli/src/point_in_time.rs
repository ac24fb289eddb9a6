//! `--at`: makes an archive readable as an ordinary backup.

mod before;
mod temp_folder;
mod time;

use std::ops::Range;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use clap::{ArgGroup, Args};
use roost::archive::{Archive, RestorePlan, RestoreTime, StoreArgs, is_archive};
use roost::backup::{InputArgs, Kind, Output};
use roost::output::Bar;
use roost::replay::{Scope, replay};
use roost_model::{SequenceNumber, Timestamp};
use roost_partition::page;
use tokio::runtime::Handle;

pub(crate) use self::temp_folder::TempFolder;
use crate::service::{ServiceClient, TargetArgs};

/// The default folder for temporary files. Unlike `/tmp`, it is on disk on all common systems.
const DEFAULT_TEMP_DIR: &str = "/var/tmp";

// Not a doc comment, which would replace the command's description.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("point").args(["at", "before_job", "before_change"])))]
pub(crate) struct PointArgs {
    /// Read an archive of `roost backup --follow` as of this time, such as 2026-05-01T10:00:00Z, or `latest`
    #[arg(long, value_name = "TIME", value_parser = time::restore_time)]
    at: Option<RestoreTime>,

    /// Read an archive as of just before this job of the running hub started
    #[arg(long, value_name = "ID")]
    before_job: Option<String>,

    /// Read an archive as of just before the change that has this time in `roost events --category Administrative`
    #[arg(long, value_name = "TIME", value_parser = before::record_time)]
    before_change: Option<Range<Timestamp>>,

    /// The timeline, if several cover that time; `roost backup list` shows them
    #[arg(long, value_name = "ID", requires = "point")]
    timeline: Option<String>,

    /// Leave out the archive's damaged or missing events, and the older ones of their partition
    #[arg(long, requires = "point")]
    skip_damaged_events: bool,

    /// The folder in which --at and --partitions keep up to four unencrypted copies of the hub [default: $TMPDIR, else
    /// /var/tmp]
    #[arg(long, value_name = "DIR", requires = "conversion")]
    temp_dir: Option<PathBuf>,

    #[command(flatten)]
    store: StoreArgs,
}

impl PointArgs {
    /// Returns whether the options select a time, so that the input must be an archive.
    pub(crate) fn has_time(&self) -> bool {
        self.at.is_some() || self.before_job.is_some() || self.before_change.is_some()
    }

    /// Plans the replay of the archive `input`. Returns `None` for an ordinary backup.
    pub(crate) async fn plan(
        &self,
        input: &Path,
        target: &TargetArgs,
    ) -> anyhow::Result<Option<RestorePlan>> {
        let name = input.display();
        if !self.has_time() {
            ensure!(
                !is_archive(input),
                "cannot read {name}: it is a folder, not a file; for an archive, add --at TIME or --at latest"
            );
            self.store.require_unused()?;
            return Ok(None);
        }
        ensure!(
            is_archive(input) || input.exists() || input == Path::new("-"),
            "cannot read {name}: there is no such folder"
        );
        ensure!(
            is_archive(input),
            "a restore to a point in time needs the folder or bucket of `roost backup --follow`, and {name} is neither"
        );
        let archive = Archive::open(input, &self.store)?;
        let at = match self.at {
            Some(at) => at,
            None => RestoreTime::At(self.ask_hub(target).await?),
        };
        let mut plan = archive.resolve(at, self.timeline.as_deref()).await?;
        plan.skips_damaged_events = self.skip_damaged_events;
        Ok(Some(plan))
    }

    async fn ask_hub(&self, target: &TargetArgs) -> anyhow::Result<Timestamp> {
        let time = async {
            let client = ServiceClient::new(&target.resolve()?)?;
            match &self.before_change {
                Some(times) => before::change(&client, times).await,
                None => before::job(&client, self.before_job.as_deref().unwrap_or_default()).await,
            }
        };
        time.await
            .context("the running hub did not tell the time to restore")
    }

    /// Creates the folder for temporary files.
    pub(crate) fn create_folder(&self) -> anyhow::Result<TempFolder> {
        let parent = self
            .temp_dir
            .clone()
            .or_else(|| std::env::var_os("TMPDIR").map(PathBuf::from))
            .unwrap_or_else(|| DEFAULT_TEMP_DIR.into());
        TempFolder::create_in(&parent)
    }
}

/// Replays the archive that `input` names, and points `input` to the resulting backup. It is written to `out`, or else
/// to a file in `folder`.
pub(crate) async fn replay_into(
    mut plan: RestorePlan,
    input: &mut InputArgs,
    scope: Scope,
    folder: &TempFolder,
    out: Option<&Path>,
) -> anyhow::Result<()> {
    let file = out.map_or_else(|| folder.path().join("replayed.backup"), Path::to_owned);
    let is_uncompressed = roost::files::is_standard(&file);
    let output = if is_uncompressed {
        Output::open_uncompressed(&file)?
    } else {
        Output::open(&file, Vec::new())?
    };
    plan.skips_damaged_events |= !scope.events;
    let work = tempfile::tempdir_in(folder.path())?;
    if let Some(warning) = &plan.warning {
        Bar::bytes(None).note(&format!("warning: {warning}"));
    }
    Bar::bytes(None).note(&format!(
        "replaying timeline {} up to {} in {}",
        plan.label,
        plan.at.to_iso(),
        folder.path().display()
    ));
    let error_context = format!("cannot replay {}", plan.archive());
    let key = input.key.clone();
    let runtime = Handle::current();
    let replaying = tokio::task::spawn_blocking(move || {
        let replayed = replay(&plan, key.as_deref(), &scope, work.path(), |mut frame| {
            if is_uncompressed && frame.kind == Kind::Events {
                frame.payload = page::unpack(&frame.payload, SequenceNumber(u64::MAX))?;
            }
            runtime.block_on(output.write(frame))
        });
        runtime.block_on(output.close()).and(replayed)
    });
    replaying.await?.context(error_context)?;
    input.file = file;
    Ok(())
}
