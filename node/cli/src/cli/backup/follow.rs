//! The options of `roost backup --follow`.

use std::path::Path;
use std::time::Duration;

use anyhow::ensure;
use clap::Args;
use roost::archive::{Archive, RetentionRequest, StoreArgs, is_bucket};
use roost::backup::Recipient;
use roost::files;
use roost_model::{ByteSize, duration};

use crate::follow_backup::FollowOptions;

const HEADING: &str = "Continuous backup";

#[derive(Debug, Args)]
pub(super) struct FollowArgs {
    /// Keep running, and ship every change to an archive from which any time can be restored
    #[arg(long, conflicts_with_all = ["no_events", "no_files"], help_heading = HEADING)]
    follow: bool,

    /// The name of the slot, which makes the hub keep its log until it is archived; each archive needs its own, and
    /// refuses any other
    #[arg(long, value_name = "NAME", default_value = "archive", requires = "follow", help_heading = HEADING)]
    slot: String,

    /// How often changes are stored, from 100ms to 1min
    #[arg(long, value_name = "DURATION", default_value = "5s", value_parser = duration::parse, requires = "follow", help_heading = HEADING)]
    interval: Duration,

    /// How often a full backup is taken as a new base
    #[arg(long, value_name = "DURATION", default_value = "1d", value_parser = duration::parse, requires = "follow", help_heading = HEADING)]
    base_every: Duration,

    /// How far back the archive stays restorable. It is stored in the archive, and a shorter period takes effect
    /// after up to a day [default: the stored period, and at least 7d]
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, requires = "follow", help_heading = HEADING)]
    keep: Option<Duration>,

    /// Let a shorter --keep take effect at once
    #[arg(long, requires = "keep", help_heading = HEADING)]
    prune_now: bool,

    #[command(flatten)]
    store: StoreArgs,
}

impl FollowArgs {
    /// Returns the archive at `target`, or `None` without `--follow`.
    pub(super) fn archive(&self, target: &Path) -> anyhow::Result<Option<Archive>> {
        if !self.follow {
            ensure!(
                !is_bucket(target),
                "only --follow writes to a bucket; for a single backup, name a file or a folder"
            );
            return self.store.require_unused().map(|()| None);
        }
        ensure!(
            !files::is_standard(target) && (target.is_dir() || !target.exists()),
            "--follow needs a folder or a bucket, not {}",
            files::shown(target, "output")
        );
        Archive::open(target, &self.store).map(Some)
    }

    pub(super) fn options(
        &self,
        recipients: Vec<Recipient>,
        rate: Option<ByteSize>,
    ) -> anyhow::Result<FollowOptions> {
        ensure!(
            (100..=60_000).contains(&self.interval.as_millis()),
            "--interval must be from 100ms to 1min"
        );
        ensure!(
            self.base_every.as_secs() > 0,
            "--base-every must be at least 1s"
        );
        ensure!(
            self.keep.is_none_or(|keep| keep.as_secs() > 0),
            "--keep must be at least 1s"
        );
        Ok(FollowOptions {
            slot: self.slot.clone(),
            interval: self.interval,
            base_every: self.base_every,
            retention: RetentionRequest {
                keep: self.keep,
                is_immediate: self.prune_now,
            },
            rate,
            recipients,
        })
    }
}
