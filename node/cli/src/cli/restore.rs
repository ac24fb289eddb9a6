//! `roost restore`

mod new_cluster;
mod undo;
mod upload;

use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::{ArgGroup, Args};
use roost::backup::{InputArgs, repartition};
use roost::daemon::config::NodeConfig;
use roost::output::outln;
use roost::replay::Scope;
use roost_cluster::recovery::Restore;
use roost_http::RestoreOptions;
use roost_model::{HubName, NodeId};

use crate::point_in_time::PointArgs;
use crate::service::{ServiceClient, TargetArgs};

const EXAMPLES: &str = "\
Examples:
  roost restore hub.backup --config node.toml      the whole hub, into this node's empty folder
  roost restore b.backup --cluster                 the whole hub, into the running cluster
  roost restore hub.backup --device thermostat-1   one device, into the running hub
  roost restore hub.backup --missing --dry-run     show the devices that were deleted since
  roost restore hub.backup --where \"tags.site = 'north'\" --only twins
  roost restore hub.backup --file firmware.bin
  roost restore hub.backup --list devices
  roost restore /srv/archive --at latest --config node.toml
  roost restore /srv/archive --at 2026-05-01T10:00:00Z --device thermostat-1
  roost restore hub.backup --partitions 16 --config node.toml
  roost restore a.backup b.backup --config node.toml --homes --addresses
  roost restore b.backup --cluster --name trial.example.com --pause-routes

With --config, hubs are restored on one node of a new cluster, before any of its nodes runs. Start
that node first. The peers in its configuration start with empty folders and are sent their
replicas.

With --cluster, the hub is added to a running cluster, which needs the cluster key. Its name must
be free.

A restored hub's routes send to their endpoints at once, unless --pause-routes is given.

For 24 hours a restored hub deletes no events, files or job history by age. Unfinished jobs are
paused, and `roost job resume` gives them the time that they had left.

With --device, a device gets its keys, status, twin and modules back. The command warns if that
enables it or replaces its keys. --where does neither without --force. An interrupted command
can be run again.";

/// Adds archives to the help of `<FILE>`. `mut_arg` would move that argument behind the other positional one.
fn describe_input(arg: clap::Arg) -> clap::Arg {
    if arg.get_id() == "file" {
        arg.help("The backup, or with --at an archive's folder or bucket; `-` is standard input")
    } else {
        arg
    }
}

/// Restore hubs, devices or files from backups
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES, group(ArgGroup::new("what").required(true).multiple(true)))]
#[command(group(ArgGroup::new("conversion").args(["at", "partitions"]).multiple(true)))]
#[command(mut_args(describe_input))]
pub(super) struct RestoreArgs {
    #[command(flatten)]
    input: InputArgs,

    /// Backups of additional hubs for the same cluster; the first backup becomes its first hub
    #[arg(value_name = "MORE", conflicts_with_all = ["selection", "cluster"])]
    further: Vec<PathBuf>,

    /// Restore everything into the empty data folder of this node
    #[arg(long, value_name = "FILE", group = "what", conflicts_with_all = ["hub", "cluster"])]
    config: Option<PathBuf>,

    /// Restore the hub into the running cluster, beside its other hubs; needs the cluster key
    #[arg(long, group = "what", conflicts_with = "hub")]
    cluster: bool,

    /// Restore the hub under this name, without its aliases
    #[arg(long, value_name = "HOST", conflicts_with_all = ["selection", "further", "addresses"])]
    name: Option<HubName>,

    /// The nodes that may host the hub, such as 4,5,6 [default: any]
    #[arg(long, value_name = "IDS", value_delimiter = ',', conflicts_with_all = ["selection", "further", "homes"])]
    nodes: Vec<u64>,

    /// Give the hub this many partitions: more than the backup has, and at most 128
    #[arg(long, value_name = "N", conflicts_with_all = ["selection", "further", "out"])]
    partitions: Option<u16>,

    /// Confine each hub to the nodes that its backup names
    #[arg(long, conflicts_with = "selection")]
    homes: bool,

    /// Give each hub the floating IPs that its backup names
    #[arg(long, conflicts_with = "selection")]
    addresses: bool,

    /// Pause all endpoints, for example for a trial restore; `roost endpoint resume` resumes one
    #[arg(long, conflicts_with = "selection")]
    pause_routes: bool,

    #[command(flatten)]
    undo: undo::UndoArgs,

    /// Save the archive's state at the time of --at as an unencrypted backup, and restore nothing; `-` is standard
    /// output
    #[arg(long, value_name = "FILE", group = "what", requires = "at")]
    #[arg(conflicts_with_all = ["selection", "config", "cluster", "further", "name"])]
    #[arg(conflicts_with_all = ["nodes", "homes", "addresses", "pause_routes"])]
    out: Option<PathBuf>,

    #[command(flatten)]
    point: PointArgs,

    #[command(flatten)]
    target: TargetArgs,
}

impl RestoreArgs {
    pub(super) async fn execute(mut self) -> anyhow::Result<()> {
        if (self.point.at.is_some() || self.partitions.is_some())
            && let Some(config) = &self.config
        {
            // A conversion can take long, so report a wrong destination first.
            Restore::check_empty(&NodeConfig::load(config)?.storage.dir)?;
        }
        let scope = if self.config.is_some() || self.cluster || self.out.is_some() {
            Scope::ALL
        } else {
            self.undo.replay_scope()
        };
        let replaying = self
            .point
            .resolve(&mut self.input, scope, self.out.as_deref());
        let mut temporary_folder = Box::pin(replaying).await?;
        if let Some(count) = self.partitions {
            let folder = temporary_folder
                .take()
                .map_or_else(|| self.point.create_folder(), Ok)?;
            self.add_partitions(count, temporary_folder.insert(folder).path())?;
        }
        if self.out.is_some() {
            return Ok(());
        }
        match &self.config {
            Some(config) => {
                let further = self.further.iter().map(|file| self.input.with_file(file));
                let inputs = Vec::from_iter(
                    [self.input.with_file(&self.input.file)]
                        .into_iter()
                        .chain(further),
                );
                new_cluster::restore(&NodeConfig::load(config)?, &inputs, &self.options()).await
            }
            None if self.cluster => {
                let client = ServiceClient::new(&self.target.resolve_cluster()?)?;
                let options = self.options();
                upload::restore(&client, self.input, options).await
            }
            None => Box::pin(self.undo.execute(&self.target, &self.input)).await,
        }
    }

    /// Replaces the input with a backup in `folder` that has `count` partitions.
    fn add_partitions(&mut self, count: u16, folder: &Path) -> anyhow::Result<()> {
        let original =
            repartition(&mut self.input, count, folder).context("nothing was restored")?;
        outln!(
            "converted the backup from {} to {count} partitions",
            original.partitions.len()
        );
        let (_, missing_files) = original.count_files();
        if missing_files > 0 {
            outln!("{missing_files} files are left out, because the backup lacks their content");
        }
        Ok(())
    }

    fn options(&self) -> RestoreOptions {
        RestoreOptions {
            name: self.name.clone(),
            nodes: self.nodes.iter().copied().map(NodeId).collect(),
            homes: self.homes,
            addresses: self.addresses,
            pause_routes: self.pause_routes,
        }
    }
}
