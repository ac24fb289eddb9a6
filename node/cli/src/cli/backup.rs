//! `roost backup …`

mod archive;
mod follow;
mod slot;

use std::io::IsTerminal as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, anyhow, ensure};
use clap::{Args, Subcommand};
use indicatif::HumanBytes;
use roost::archive::{Archive, StoreArgs, is_archive};
use roost::backup::{self, Found, InputArgs, Output, PartialBackup, Recipient};
use roost::clock;
use roost::files::{self, Access, Target};
use roost::output::{Paint, out, outln};
use roost::signals::Signals;
use roost_model::nearest::{Reach, nearest};
use roost_model::{ByteSize, HubName};
use roost_partition::BackupRow;

use super::input::warn;
use crate::fetch_backup::{Destination, Options, fetch_to};
use crate::follow_backup;
use crate::service::{ServiceClient, TargetArgs};
use crate::style;

const EXAMPLES: &str = "\
Examples:
  roost backup hub.backup
  roost backup /var/backups/roost/ --rate 32MiB    a new file there, named by hub and time
  roost backup - --no-events > hub.backup
  roost backup key backup.key                      prints the public key for --encrypt-to
  roost backup verify hub.backup --key backup.key
  roost backup /srv/archive --follow               a continuous backup, until it is stopped
  roost backup list /srv/archive                   the times that can be restored

A backup holds identities, twins, policies, settings, CAs, consumer groups, checkpoints,
messages, dead letters, feedback, events, files and routes. All keys of the hub are in it. The
nodes' certificates and configuration files are not. `roost restore` brings it back.

A backup covers one hub and needs its owner's key, so back up each hub of a cluster separately.";

/// Subcommands of other commands, which users may try here by mistake.
const OTHER_COMMANDS: [&str; 8] = [
    "ls", "show", "status", "create", "delete", "restore", "check", "info",
];

/// Back up all data of a running hub
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES, args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub(super) struct BackupArgs {
    #[command(subcommand)]
    command: Option<Box<BackupCommand>>,

    /// A file, where an earlier backup is replaced once the new one is complete; a folder; or `-` for standard output. With --follow:
    /// a folder, s3://BUCKET/FOLDER, gs://BUCKET/FOLDER or azure://CONTAINER/FOLDER
    #[arg(value_name = "TARGET", required = true)]
    to: Option<PathBuf>,

    /// Replace TARGET even if it is not a backup
    #[arg(long)]
    force: bool,

    /// Leave the events and their index out
    #[arg(long)]
    no_events: bool,

    /// Leave the uploaded files out; a restore then has none
    #[arg(long)]
    no_files: bool,

    /// Encrypt to this public key (age1…); may be repeated
    #[arg(long, value_name = "KEY")]
    encrypt_to: Vec<String>,

    /// Maximum read rate per second before compression, such as 32MiB [default: no limit]
    #[arg(long, value_name = "SIZE")]
    rate: Option<ByteSize>,

    #[command(flatten)]
    continuous: Box<follow::FollowArgs>,

    #[command(flatten)]
    target: TargetArgs,
}

#[derive(Debug, Subcommand)]
enum BackupCommand {
    /// Show the timelines of an archive, with their restorable periods and gaps
    List(archive::ListArgs),
    /// Check that a backup or an archive is complete, and show what it contains
    Verify {
        #[command(flatten)]
        input: InputArgs,
        #[command(flatten)]
        store: StoreArgs,
    },
    /// List or delete the slots that retain the log for continuous backups
    Slot(slot::SlotArgs),
    /// Generate a secret key for encrypted backups, and print its public key
    Key {
        /// Output file for the secret key; store it separately from the hub and its backups
        #[arg(value_name = "FILE")]
        file: PathBuf,
    },
}

impl BackupArgs {
    pub(super) async fn execute(mut self) -> anyhow::Result<()> {
        let Some(command) = self.command.take() else {
            return self.back_up().await;
        };
        match *command {
            BackupCommand::List(args) => args.execute().await,
            BackupCommand::Verify { input, store } if is_archive(&input.file) => {
                archive::verify(&Archive::open(&input.file, &store)?, input.key.clone()).await
            }
            BackupCommand::Verify { input, store } => {
                store.require_unused()?;
                verify(&input)
            }
            BackupCommand::Slot(args) => args.execute().await,
            BackupCommand::Key { file } => make_key(&file),
        }
    }

    async fn back_up(self) -> anyhow::Result<()> {
        let recipients = self.encrypt_to.iter().map(|key| Recipient::parse(key));
        let recipients = recipients.collect::<Result<_, _>>()?;
        ensure!(
            self.rate.is_none_or(|rate| rate.bytes() >= 64 << 10),
            "--rate must be at least 64KiB; a number without a unit means bytes"
        );
        let to = self.to.context("name a file or a folder")?;
        refuse_command_as_file(&to)?;
        if let Some(archive) = self.continuous.archive(&to)? {
            let options = self.continuous.options(recipients, self.rate)?;
            let client = ServiceClient::new(&self.target.resolve()?)?;
            return follow_backup::follow(&client, &archive, &options).await;
        }
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let file = output_path(to, client.host())?;
        if !self.force {
            files::check_replaceable(&file, "a backup", backup::is_backup)?;
        }
        let options = Options {
            events: !self.no_events,
            files: !self.no_files,
            exact: false,
            rate: self.rate,
        };
        let regular_file = match files::target(&file) {
            Ok(Target::File(path)) => Some(path),
            _ => None,
        };
        let destination = Destination {
            partial: regular_file
                .as_deref()
                .filter(|_| options.events)
                .and_then(PartialBackup::open),
            ranges: None,
        };
        let mut signals = Signals::listen()?.without_hang_up();
        let output = Output::open(&file, recipients)?;
        let fetched = tokio::select! {
            fetched = Box::pin(fetch_to(&client, &output, options, destination)) => fetched,
            () = signals.stop() => Err(anyhow!("interrupted; there is no backup")),
        };
        output.close().await?;
        let (backup, bytes) = fetched?;
        let summary = format!("to {}\n{backup}", files::shown(&file, "output"));
        if let Some(path) = regular_file {
            PartialBackup::remove(&path);
            let size = HumanBytes(path.metadata().map_or(bytes, |file| file.len()));
            out!("{} {size} {summary}", Paint::stdout().good("saved"));
        } else {
            // The backup may be on standard output.
            let saved = Paint::stderr().good("saved");
            eprint!(
                "{saved} {} (before compression) {summary}",
                HumanBytes(bytes)
            );
        }
        if let Some(warning) = backup.staleness_warning() {
            warn(&warning);
        }
        if self.encrypt_to.is_empty()
            && let Some(warning) = backup::unencrypted_key_warning(&backup.hub)
        {
            warn(&warning);
        }
        let (_, missing_files) = backup.count_files();
        ensure!(
            self.no_files || missing_files == 0,
            "the backup can be restored, but lacks {} that no node could read: see `roost files status`",
            style::count(missing_files, "file", "files")
        );
        Ok(())
    }
}

/// Refuses a target that looks like a mistyped subcommand, which would otherwise become a file with all the hub's keys.
fn refuse_command_as_file(target: &Path) -> anyhow::Result<()> {
    let is_word = |word: &&str| word.chars().all(|c| c.is_ascii_alphabetic());
    let Some(word) = target.to_str().filter(is_word).filter(|_| !target.exists()) else {
        return Ok(());
    };
    // Misspellings of `list` and `slot` are not detected, because `last` and `slow` are plausible file names.
    let hint = match nearest(word, ["verify", "key"], Reach::Mistyped) {
        Some(suggestion) => format!("did you mean `{suggestion}`?"),
        None if OTHER_COMMANDS.contains(&word) => {
            "it has `list`, `verify`, `slot` and `key`.".to_owned()
        }
        None => return Ok(()),
    };
    Err(anyhow!(
        "`roost backup` has no command `{word}`; {hint} To save a backup under that name, write ./{word}"
    ))
}

/// Returns the output path. For a folder or a trailing `/`, that is a file in it whose name sorts by time.
fn output_path(target: PathBuf, hub: &HubName) -> anyhow::Result<PathBuf> {
    if files::is_standard(&target) {
        ensure!(
            !std::io::stdout().is_terminal(),
            "a backup is binary: send standard output to a file or a pipe"
        );
    } else if target.is_dir() || target.to_string_lossy().ends_with('/') {
        files::create_folder(&target)?;
        let now = clock::to_the_second(clock::after(Duration::ZERO));
        return Ok(target.join(format!("{hub}-{now}.backup").replace(':', "")));
    }
    Ok(target)
}

fn verify(input: &InputArgs) -> anyhow::Result<()> {
    let backup = input.read(|item| match item {
        Found::Rows(id, rows) => rows
            .iter()
            .try_for_each(BackupRow::check)
            .with_context(|| format!("partition {id}")),
        Found::Hub(_) | Found::Discard(_) | Found::File(..) => Ok(()),
    })?;
    let (_, missing_files) = backup.count_files();
    let verdict = if missing_files == 0 {
        Paint::stdout().good("whole".to_owned())
    } else {
        Paint::stdout().bad(format!(
            "partial: it can be restored, but lacks {}",
            style::count(missing_files, "file", "files")
        ))
    };
    out!(
        "{} is {verdict}\n{backup}",
        files::shown(&input.file, "input")
    );
    if let Some(warning) = backup.staleness_warning() {
        warn(&warning);
    }
    Ok(())
}

fn make_key(file: &Path) -> anyhow::Result<()> {
    ensure!(
        !file.is_file(),
        "{} already exists, and backups may need the key in it",
        file.display()
    );
    let (text, public) = backup::generate_key();
    files::write(file, &text, Access::Owner)?;
    if !files::is_standard(file) {
        outln!("{public}");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mistyped_command_is_rejected_as_a_file_name() {
        let error_for = |word: &str| {
            refuse_command_as_file(Path::new(word))
                .err()
                .map(|error| error.to_string())
        };
        assert!(
            error_for("verfy")
                .unwrap()
                .contains("did you mean `verify`?")
        );
        assert!(error_for("show").unwrap().ends_with("write ./show"));
        for file in ["./list", "list.backup", "nightly", "-"] {
            assert_eq!(error_for(file), None);
        }
    }
}
