//! `roost restore`

mod undo;
mod upload;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use clap::{ArgGroup, Args};
use roost::backup::{Backup, FileRestore, Found, InputArgs, adjust, expiry_warnings, repartition};
use roost::clock;
use roost::daemon::config::NodeConfig;
use roost::daemon::instance::Instance;
use roost::daemon::run;
use roost::output::{Paint, outln};
use roost::replay::Scope;
use roost_cluster::recovery::Restore;
use roost_http::RestoreOptions;
use roost_model::document::RestoreGrace;
use roost_model::{HubName, NodeId, UnitId};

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
            Some(config) => self.restore_hubs(&NodeConfig::load(config)?).await,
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

    async fn restore_hubs(&self, config: &NodeConfig) -> anyhow::Result<()> {
        let _instance = Instance::claim_for_repair(&config.storage.dir).await?;
        // A new folder is left uncreated, so that a failed restore leaves nothing behind.
        let _files_instance = if config.file_storage().dir.exists() {
            run::claim_files(config).await?
        } else {
            None
        };
        let mut files = FileRestore::new(config.file_storage());
        let restored = self.write_hubs(config, &mut files).await;
        restored.inspect_err(|_| files.discard())
    }

    async fn write_hubs(&self, config: &NodeConfig, files: &mut FileRestore) -> anyhow::Result<()> {
        let dir = &config.storage.dir;
        let error_context = || format!("nothing was restored into {}", dir.display());
        let restore = Restore::begin(dir)?;
        let mut hubs = Vec::new();
        let mut summaries = Vec::new();
        let inputs = [&self.input.file].into_iter().chain(&self.further);
        for (file, hub) in inputs.zip((0..).map(UnitId)) {
            let backup = self.input.with_file(file).read(|item| {
                Ok(match item {
                    Found::Hub(record) if hub == UnitId(0) => {
                        return check_file_owners(config, record.cluster);
                    }
                    Found::Hub(_) => Ok(()),
                    Found::Rows(id, rows) => restore.write(hub, id, &rows),
                    Found::Discard(id) => restore.discard(hub, id),
                    Found::File(id, piece) => return files.write(hub, id, piece),
                }?)
            });
            let mut backup = backup.with_context(error_context)?;
            adjust(&mut backup.hub, &self.options());
            check_nodes(&backup, config, !self.further.is_empty()).with_context(error_context)?;
            let grace = RestoreGrace::starting_at(clock::after(Duration::ZERO));
            let warnings = expiry_warnings(&backup, grace.until).join("\n");
            summaries.push(format!("{backup}{warnings}"));
            hubs.push((backup.hub, backup.partitions));
        }
        config
            .file_storage()
            .release()
            .with_context(error_context)?;
        let now = clock::after(Duration::ZERO);
        restore
            .commit(hubs, &config.cluster, now)
            .await
            .with_context(error_context)?;
        let restored = Paint::stdout().good("restored");
        outln!(
            "{restored} into {}\n{}",
            dir.display(),
            summaries.join("\n")
        );
        outln!(
            "Start this node first, then its peers with empty folders: `roost cluster status --wait` ends\n\
             when all have their replicas. Keys are those of the backup: repeat any key rotation made since."
        );
        if !self.further.is_empty() {
            outln!(
                "The cluster has a new cluster key: `roost policy recover --cluster` prints it once the node runs."
            );
        }
        Ok(())
    }
}

/// Rejects home nodes outside the new cluster and, if there are other hubs, a hub name that is a node's address.
fn check_nodes(backup: &Backup, config: &NodeConfig, has_other_hubs: bool) -> anyhow::Result<()> {
    let cluster = &config.cluster;
    let name = &backup.hub.unit.settings.configuration.name;
    let is_listed = |node: &&NodeId| {
        **node == cluster.me() || cluster.peers.iter().any(|peer| peer.id == node.get())
    };
    if let Some(node) = backup.hub.home.iter().find(|node| !is_listed(node)) {
        bail!(
            "{name} is assigned to node {node}, which is not among cluster.peers: list it there, or move the hub afterwards"
        );
    }
    let mut addresses = cluster
        .peers
        .iter()
        .map(|peer| peer.address.clone())
        .chain([cluster.advertised()]);
    let is_first = config.hub.name == *name;
    ensure!(
        !has_other_hubs || is_first || !addresses.any(|address| name.matches(&address)),
        "the hub's name {name} is the address of a node, so it would take over clients of the other hubs: restore it \
         afterwards with --cluster --name"
    );
    Ok(())
}

/// Refuses a folder that holds files of a cluster other than the one that was backed up.
fn check_file_owners(config: &NodeConfig, cluster: u128) -> anyhow::Result<()> {
    let storage = config.file_storage();
    for hub in storage.hubs()? {
        if let Err(error) = storage
            .hub_folder(hub)
            .check(|owner| owner.is_none_or(|owner| owner.cluster == cluster))
        {
            bail!(
                "{error}, but the backup is of cluster {cluster:032x}; check files.dir. To adopt the folder and keep \
                 all its files, delete the file `owner` in it"
            );
        }
    }
    Ok(())
}
