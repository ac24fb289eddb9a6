//! Restores selected devices or files into a running hub.
//!
//! ```text
//!  backup ─► saved ────┐
//!                      ├─► plan ─► import, conditional on the ETags that were compared
//!  hub ────► registry ─┘
//! ```

mod check;
mod condition;
mod devices;
mod files;
mod gateways;
mod origin;
mod plan;
mod registry;
mod saved;

use std::sync::OnceLock;

use anyhow::{anyhow, ensure};
use clap::{ArgGroup, Args, ValueEnum};
use roost::backup::InputArgs;
use roost_model::DeviceId;
use roost_model::file::FileName;

use self::condition::Condition;
use self::plan::{Policy, Scope};
use crate::cli::confirm::Confirm;
use crate::service::{ServiceClient, TargetArgs};

// The options that select a part of a backup.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("selection").multiple(true).conflicts_with_all(["config", "cluster"])))]
pub(super) struct UndoArgs {
    /// Restore this device into the running hub, even if it was deleted; may be repeated
    #[arg(long, value_name = "ID", groups = ["what", "selection"])]
    pub(super) device: Vec<DeviceId>,

    /// Restore the devices that meet this condition in the backup; `*` selects all
    #[arg(long = "where", value_name = "CONDITION", groups = ["what", "selection"], conflicts_with = "device")]
    condition: Option<String>,

    /// Restore only devices and modules that the hub no longer has, with their keys
    #[arg(long, groups = ["what", "selection"])]
    missing: bool,

    /// Restore only this part of the selected devices
    #[arg(
        long,
        value_name = "PART",
        group = "selection",
        conflicts_with = "missing"
    )]
    only: Option<Part>,

    /// Restore this file into the running hub; may be repeated
    #[arg(long = "file", value_name = "NAME", groups = ["what", "selection"])]
    #[arg(conflicts_with_all = ["device", "condition", "missing", "only"])]
    pub(super) files: Vec<FileName>,

    /// Also restore credentials and files that were replaced, and devices that were disabled or deleted
    #[arg(long, group = "selection")]
    force: bool,

    /// Show what would change in the running hub, and change nothing
    #[arg(long, group = "selection")]
    dry_run: bool,

    /// List the backup's devices or files; needs no hub
    #[arg(long, value_name = "KIND", groups = ["what", "selection"])]
    #[arg(conflicts_with_all = ["missing", "only", "files", "force", "dry_run"])]
    list: Option<Listing>,

    #[command(flatten)]
    confirm: Confirm,

    /// Set once the backup's hub has been compared with the target.
    #[arg(skip)]
    has_warned_of_hub: OnceLock<bool>,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Part {
    /// Tags and desired properties
    Twins,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Listing {
    Devices,
    Files,
}

impl UndoArgs {
    pub(super) async fn execute(
        &self,
        target: &TargetArgs,
        input: &InputArgs,
    ) -> anyhow::Result<()> {
        let condition = self
            .condition
            .as_deref()
            .map(Condition::parse)
            .transpose()?;
        match self.list {
            Some(Listing::Devices) => {
                saved::read(input, &self.device, condition.as_ref())?.print();
                return Ok(());
            }
            Some(Listing::Files) => return files::list(input),
            None => {}
        }
        let client = ServiceClient::new(&target.resolve()?)?;
        let policy = self.policy();
        if !self.files.is_empty() {
            let (saved, hub) = files::read(input, &self.files)?;
            self.confirm_hub(&client, &hub).await?;
            return files::restore(&client, &saved, &self.files, policy).await;
        }
        let saved = saved::read(input, &self.device, condition.as_ref())?;
        ensure!(
            !saved.devices.is_empty(),
            "no device in the backup is selected; --list devices shows what it has"
        );
        let warnings = u64::from(self.confirm_hub(&client, &saved.hub).await?);
        tokio::select! {
            biased;
            _ = tokio::signal::ctrl_c() => Err(anyhow!("interrupted; run the command again to finish")),
            restored = Box::pin(devices::restore(&client, &saved, policy, warnings)) => restored,
        }
    }

    /// Returns the parts of an archive that the selection needs.
    pub(super) fn replay_scope(&self) -> roost::replay::Scope {
        roost::replay::Scope {
            devices: self.device.clone(),
            events: false,
            files: !self.files.is_empty() || matches!(self.list, Some(Listing::Files)),
        }
    }

    fn policy(&self) -> Policy {
        let scope = match self.only {
            Some(Part::Twins) => Scope::Twins,
            None if self.missing => Scope::Missing,
            None if self.device.is_empty() => Scope::Settings,
            None => Scope::Everything,
        };
        Policy {
            scope,
            force: self.force && scope != Scope::Twins,
            is_dry_run: self.dry_run,
        }
    }
}
