//! `roost restore`
//!
//! ```text
//!  plan ─► preview ─► check the destination ─► replay ─► add partitions ─► write
//! ```
//!
//! A replay can take hours, so everything that can be checked without it is checked first.

mod new_cluster;
mod owner;
mod preview;
mod running_cluster;
mod space;
mod trial;
mod undo;
mod upload;

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::Once;

use anyhow::Context;
use clap::{ArgGroup, Args};
use roost::archive::RestorePlan;
use roost::backup::{
    Backup, InputArgs, adjust, check_partition_count, is_backup, repartition, shared_key_warning,
};
use roost::daemon::config::NodeConfig;
use roost::files::{self, Target};
use roost::output::outln;
use roost::replay::Scope;
use roost_cluster::recovery::Restore;
use roost_cluster::{BackupOrigin, HubRecord};
use roost_http::RestoreOptions;
use roost_model::{HubName, NodeId};

use self::new_cluster::DataFolder;
use self::preview::Preview;
use self::running_cluster::RunningCluster;
use self::space::Space;
use self::trial::Trial;
use super::input::warn;
use crate::point_in_time::{PointArgs, TempFolder, replay_into};
use crate::service::TargetArgs;

const EXAMPLES: &str = "\
Examples:
  roost restore hub.backup --trial trial           a copy on this machine, to look at
  roost restore hub.backup --config node.toml      the whole hub, into this node's empty folder
  roost restore b.backup --cluster                 the whole hub, into the running cluster
  roost restore hub.backup --device thermostat-1   one device, into the running hub
  roost restore hub.backup --missing --dry-run     show the devices that were deleted since
  roost restore hub.backup --where \"tags.site = 'north'\" --only twins
  roost restore hub.backup --file firmware.bin
  roost restore hub.backup --list devices
  roost restore /srv/archive --at latest --config node.toml
  roost restore /srv/archive --at 2026-05-01T10:00:00Z --device thermostat-1
  roost restore /srv/archive --before-job rollout-7 --where '*' --only twins
  roost restore hub.backup --partitions 16 --config node.toml
  roost restore a.backup b.backup --config node.toml --homes --addresses
  roost restore b.backup --cluster --name copy.example.com

With --trial, the copy runs like `roost dev` until Ctrl-C, and cannot connect to any server.

With --config, hubs are restored on one node of a new cluster, before any of its nodes runs. Run
the command as root or as the owner of the data folder. Start that node first. The peers in its
configuration start with empty folders and are sent their replicas.

With --cluster, the hub is added to a running cluster, which needs the cluster key. Its name must
be free.

With --config or --cluster, routes send to their endpoints at once, unless --pause-routes is given.
A hub that --name renames always starts paused, until `roost endpoint resume --all`.

For 24 hours a restored hub deletes no events, files or job history by age. Unfinished jobs are
paused, and `roost job resume` gives them the time that they had left.

--device and --where restore the twins and modules of devices. Without --force, they neither enable
a device nor replace its credentials. An interrupted command can be run again.";

const NOTHING_RESTORED: &str = "nothing was restored";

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
#[command(group(ArgGroup::new("conversion").args(["at", "before_job", "before_change", "partitions"]).multiple(true)))]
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

    /// Run an isolated copy of the hub on this machine, in this new folder; replaces an earlier trial there
    #[arg(long, value_name = "DIR", group = "what")]
    #[arg(conflicts_with_all = ["selection", "config", "cluster", "out", "further", "hub"])]
    #[arg(conflicts_with_all = ["nodes", "homes", "addresses"])]
    trial: Option<PathBuf>,

    /// The loopback address of the trial's node [default: 127.0.0.1]
    #[arg(long, value_name = "ADDRESS", requires = "trial")]
    #[arg(conflicts_with_all = ["selection", "config", "cluster", "out"])]
    first_address: Option<Ipv4Addr>,

    /// Restore the hub under this name, without its aliases; under a new name, its endpoints start paused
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
    #[arg(long, value_name = "FILE", group = "what", requires = "point")]
    #[arg(conflicts_with_all = ["selection", "config", "cluster", "further", "name"])]
    #[arg(conflicts_with_all = ["nodes", "homes", "addresses", "pause_routes"])]
    out: Option<PathBuf>,

    #[command(flatten)]
    point: PointArgs,

    #[command(flatten)]
    target: TargetArgs,
}

/// Where a restore writes.
#[derive(Debug)]
enum Destination {
    NewCluster(Box<DataFolder>),
    Trial(Box<DataFolder>, Box<Trial>),
    RunningCluster(Box<RunningCluster>),
    RunningHub,
    File,
}

impl RestoreArgs {
    pub(super) async fn execute(mut self) -> anyhow::Result<()> {
        let checked = self.check().await;
        let (plan, destination, folder) = checked.context(NOTHING_RESTORED)?;
        if let Some(folder) = &folder {
            if let Some(plan) = plan {
                let scope = match destination {
                    Destination::RunningHub => self.undo.replay_scope(),
                    _ => Scope::ALL,
                };
                let out = self.out.as_deref();
                replay_into(plan, &mut self.input, scope, folder, out).await?;
            }
            if let Some(count) = self.partitions {
                self.add_partitions(count, folder.path())?;
            }
        }
        self.write(destination, folder).await
    }

    /// Checks the input, the destination and the folder for temporary files, if one is needed.
    async fn check(
        &self,
    ) -> anyhow::Result<(Option<RestorePlan>, Destination, Option<TempFolder>)> {
        let is_converted = self.point.has_time() || self.partitions.is_some();
        let config = self.config.as_deref().map(NodeConfig::load).transpose()?;
        if let Some(config) = config.as_ref().filter(|_| is_converted) {
            Restore::check_empty(&config.storage.dir)?;
        }
        let plan = self.point.plan(&self.input.file, &self.target).await?;
        let key = self.input.key.as_deref();
        let first = match &plan {
            Some(plan) => Preview::of_archive(plan, key).await?,
            None => Preview::of_backup(&self.input)?,
        };
        let further = self
            .further_inputs()
            .map(|input| Preview::of_backup(&input));
        let further = further.collect::<anyhow::Result<Vec<_>>>()?;
        if let (Some(hub), Some(count)) = (&first.hub, self.partitions) {
            check_partition_count(hub.definition.partitions, count)?;
        }
        if let Some(hub) = first
            .hub
            .as_ref()
            .filter(|_| plan.is_some() && self.is_partial())
        {
            self.undo.confirm_before_replay(&self.target, hub).await?;
        }
        let folder = is_converted
            .then(|| self.point.create_folder())
            .transpose()?;
        if let Some(folder) = &folder {
            self.temporary_space(first.space)
                .check_path(folder.path(), "free some, or use --temp-dir")?;
        }
        let space = further
            .iter()
            .fold(first.space, |sum, preview| sum + preview.space);
        let destination = self.open_destination(config, space).await?;
        if let Err(refusal) = self.check_hubs(&destination, first.hub.as_ref(), &further) {
            // The base may be older than a change that removes the cause, such as a new name.
            let changed = match &plan {
                Some(plan) => preview::changed_record(plan, key).await?,
                None => None,
            };
            self.check_hubs(&destination, Some(&changed.ok_or(refusal)?), &further)?;
        }
        Ok((plan, destination, folder))
    }

    fn further_inputs(&self) -> impl Iterator<Item = InputArgs> {
        self.further.iter().map(|file| self.input.with_file(file))
    }

    fn is_partial(&self) -> bool {
        self.config.is_none() && !self.cluster && self.trial.is_none() && self.out.is_none()
    }

    /// Returns the space for the replay and the new partitions of a hub that needs `space`.
    fn temporary_space(&self, space: Space) -> Space {
        if !self.undo.device.is_empty() {
            // Only the partitions of these devices are replayed.
            Space::default()
        } else if self.is_partial() {
            Space {
                min_bytes: 0,
                ..space
            }
        } else {
            space.for_copies(if self.partitions.is_some() { 4 } else { 2 })
        }
    }

    /// Opens the destination, and checks all that does not depend on a hub's record.
    async fn open_destination(
        &self,
        config: Option<NodeConfig>,
        space: Space,
    ) -> anyhow::Result<Destination> {
        Ok(if let Some(config) = config {
            Destination::NewCluster(Box::new(DataFolder::claim(config, space).await?))
        } else if let Some(directory) = &self.trial {
            let trial = Box::new(Trial::prepare(
                directory,
                self.name.as_ref(),
                self.first_address,
            )?);
            let folder = DataFolder::claim(trial.config.clone(), space).await?;
            Destination::Trial(Box::new(folder), trial)
        } else if self.cluster {
            let cluster = RunningCluster::connect(&self.target, &self.options(), space).await?;
            Destination::RunningCluster(Box::new(cluster))
        } else if let Some(out) = &self.out {
            check_out(out, space)?;
            Destination::File
        } else {
            self.undo.check(&self.target).await?;
            Destination::RunningHub
        })
    }

    /// Checks that the destination can take the hubs whose records are known.
    fn check_hubs(
        &self,
        destination: &Destination,
        first: Option<&HubRecord>,
        further: &[Preview],
    ) -> anyhow::Result<()> {
        let options = self.options();
        let further = further.iter().filter_map(|preview| preview.hub.as_ref());
        let mut hubs = Vec::from_iter(first.into_iter().chain(further).cloned());
        for hub in &mut hubs {
            adjust(hub, &options);
            hub.definition.partitions = self.partitions.unwrap_or(hub.definition.partitions);
        }
        match destination {
            Destination::NewCluster(folder) => {
                first.map_or(Ok(()), |hub| folder.check_file_owners(hub))?;
                folder.check(&hubs, !self.further.is_empty())
            }
            Destination::RunningCluster(cluster) => {
                hubs.iter().try_for_each(|hub| cluster.check(hub, &options))
            }
            Destination::Trial(..) | Destination::RunningHub | Destination::File => Ok(()),
        }
    }

    /// Replaces the input with a backup in `folder` that has `count` partitions.
    fn add_partitions(&mut self, count: u16, folder: &Path) -> anyhow::Result<()> {
        let original = repartition(&mut self.input, count, folder).context(NOTHING_RESTORED)?;
        outln!(
            "converted the backup from {} to {}",
            original.partitions.len(),
            crate::style::count(count, "partition", "partitions")
        );
        let (_, missing_files) = original.count_files();
        if missing_files > 0 {
            let files = crate::style::count(
                missing_files,
                "file is left out, because the backup lacks its",
                "files are left out, because the backup lacks their",
            );
            outln!("{files} content");
        }
        Ok(())
    }

    /// Restores the input, which is now an ordinary backup.
    async fn write(
        self,
        destination: Destination,
        temporary: Option<TempFolder>,
    ) -> anyhow::Result<()> {
        let options = self.options();
        match destination {
            Destination::NewCluster(folder) => {
                let mut backups = vec![self.input.open().context(NOTHING_RESTORED)?];
                for input in self.further_inputs() {
                    backups.push(input.open().context(NOTHING_RESTORED)?);
                }
                // From here on the process may act as the node's user, who could not remove it after a signal.
                temporary.iter().try_for_each(TempFolder::remove)?;
                // Archives of release 0.4 do not record that their hub had a slot.
                let is_archived = self.point.has_time() && self.further.is_empty();
                let warned = Once::new();
                let prepare = |hub: &mut HubRecord| {
                    if let Some(warning) = shared_key_warning(hub, &options) {
                        warned.call_once(|| warn(&warning));
                    }
                    adjust(hub, &options);
                    if is_archived {
                        hub.expect_slot();
                    }
                };
                folder.restore(backups, prepare).await?;
                new_cluster::print_next_steps(!self.further.is_empty());
                Ok(())
            }
            Destination::Trial(folder, trial) => {
                let backup = self.input.open().context(NOTHING_RESTORED)?;
                folder
                    .restore(vec![backup], |hub| trial.adjust(hub))
                    .await?;
                drop(temporary);
                trial.run().await
            }
            Destination::RunningCluster(cluster) => {
                upload::restore(&cluster, self.input, options).await
            }
            Destination::RunningHub => self.undo.execute(&self.target, &self.input).await,
            Destination::File => Ok(()),
        }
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

/// Warns if a restored hub's backup is stale, or the hub had another site.
fn warn_of_origin(backup: &Backup) {
    if let Some(warning) = backup.staleness_warning() {
        warn(&warning);
    }
    if BackupOrigin::of(&backup.hub).has_other_site {
        warn(
            "the hub had another site, which may have newer writes. The restored hub is not paired with it, so neither \
             demotes the other. To replace the hub, consider promoting that site by force instead; otherwise demote \
             it, and create the standby again",
        );
    }
}

/// Checks the file of `--out`. The replay creates it before it reads anything.
fn check_out(out: &Path, space: Space) -> anyhow::Result<()> {
    files::check_replaceable(out, "a backup", is_backup)?;
    match files::target(out) {
        Ok(Target::File(file)) => space.check_path(&file, "free some, or give --out another place"),
        Ok(Target::Stream) | Err(_) => Ok(()),
    }
}
