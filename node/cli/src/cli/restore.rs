//! `roost restore`

mod upload;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use clap::{ArgGroup, Args};
use roost::backup::{Backup, FileRestore, Found, InputArgs, adjust, expiry_warnings};
use roost::clock;
use roost::daemon::config::NodeConfig;
use roost::daemon::instance::Instance;
use roost::daemon::run;
use roost::output::{Paint, say};
use roost_actors::client::ExportedIdentity;
use roost_cluster::recovery::Restore;
use roost_http::RestoreOptions;
use roost_model::document::RestoreGrace;
use roost_model::plain::Login;
use roost_model::{DeviceId, HubName, NodeId, Status, Twin, UnitId, identity_key};
use roost_partition::fork_twin;

use crate::service::{ServiceClient, TargetArgs};
use crate::transfer::Import;

/// The file that lists the devices that the hub rejected.
const ERRORS: &str = "roost-restore.errors";

const EXAMPLES: &str = "\
Examples:
  roost restore hub.backup --config node.toml      the whole hub, into this node's empty folder
  roost restore b.backup --cluster                 the whole hub, into the running cluster
  roost restore hub.backup --device thermostat-1   one device, into the running hub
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

A single device gets its keys, status, twin and modules back, and current configurations are
applied to it again. The command warns if that enables a disabled device.";

/// Restore hubs or single devices from backups
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES, group(ArgGroup::new("what").required(true)))]
pub(super) struct RestoreArgs {
    #[command(flatten)]
    input: InputArgs,

    /// Backups of additional hubs for the same cluster; the first backup becomes its first hub
    #[arg(value_name = "MORE", conflicts_with_all = ["device", "cluster"])]
    further: Vec<PathBuf>,

    /// Restore everything into the empty data folder of this node
    #[arg(long, value_name = "FILE", group = "what", conflicts_with = "hub")]
    config: Option<PathBuf>,

    /// Restore the hub into the running cluster, beside its other hubs; needs the cluster key
    #[arg(long, group = "what", conflicts_with = "hub")]
    cluster: bool,

    /// Give the hub this name, and none of its aliases
    #[arg(long, value_name = "HOST", conflicts_with_all = ["device", "further", "addresses"])]
    name: Option<HubName>,

    /// The nodes that may host the hub, such as 4,5,6 [default: any]
    #[arg(long, value_name = "IDS", value_delimiter = ',', conflicts_with_all = ["device", "further", "homes"])]
    nodes: Vec<u64>,

    /// Confine each hub to the nodes that its backup names
    #[arg(long, conflicts_with = "device")]
    homes: bool,

    /// Give each hub the floating IPs that its backup names
    #[arg(long, conflicts_with = "device")]
    addresses: bool,

    /// Pause all endpoints, as for a trial; `roost endpoint resume` lets one send
    #[arg(long, conflicts_with = "device")]
    pause_routes: bool,

    /// Restore this device into the running hub; may be repeated
    #[arg(long, value_name = "ID", group = "what")]
    device: Vec<DeviceId>,

    #[command(flatten)]
    target: TargetArgs,
}

impl RestoreArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        match &self.config {
            Some(config) => self.restore_hubs(&NodeConfig::load(config)?).await,
            None if self.cluster => {
                let client = ServiceClient::new(&self.target.resolve_cluster()?)?;
                let options = self.options();
                upload::restore(&client, self.input, options).await
            }
            None => self.restore_devices().await,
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
        let failed = || format!("nothing was restored into {}", dir.display());
        let restore = Restore::begin(dir)?;
        let mut hubs = Vec::new();
        let mut summaries = Vec::new();
        let inputs = [&self.input.file].into_iter().chain(&self.further);
        for (file, hub) in inputs.zip((0..).map(UnitId)) {
            let backup = self.input.with_file(file).read(|found| {
                Ok(match found {
                    Found::Hub(record) if hub == UnitId(0) => {
                        return check_file_owners(config, record.cluster);
                    }
                    Found::Hub(_) => Ok(()),
                    Found::Rows(id, rows) => restore.write(hub, id, &rows),
                    Found::Discard(id) => restore.discard(hub, id),
                    Found::File(id, piece) => return files.write(hub, id, piece),
                }?)
            });
            let mut backup = backup.with_context(failed)?;
            adjust(&mut backup.hub, &self.options());
            check_nodes(&backup, config, !self.further.is_empty()).with_context(failed)?;
            let grace = RestoreGrace::starting_at(clock::after(Duration::ZERO));
            let warnings = expiry_warnings(&backup, grace.until).join("\n");
            summaries.push(format!("{backup}{warnings}"));
            hubs.push((backup.hub, backup.partitions));
        }
        config.file_storage().release().with_context(failed)?;
        let now = clock::after(Duration::ZERO);
        restore
            .commit(hubs, &config.cluster, now)
            .await
            .with_context(failed)?;
        let restored = Paint::stdout().good("restored");
        say!(
            "{restored} into {}\n{}",
            dir.display(),
            summaries.join("\n")
        );
        say!(
            "Start this node first, then its peers with empty folders: `roost cluster status --wait` ends\n\
             when all have their replicas. Keys are those of the backup: replace again what was replaced since."
        );
        if !self.further.is_empty() {
            say!(
                "The cluster has a new cluster key: `roost policy recover --cluster` prints it once the node runs."
            );
        }
        Ok(())
    }

    async fn restore_devices(&self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let (identities, logins) = self.find_devices()?;
        for device in &self.device {
            let is_there = identities
                .iter()
                .any(|found| found.record.identity.device == *device);
            ensure!(
                is_there,
                "the backup has no device {device}; nothing was restored"
            );
        }
        let names: Vec<String> = identities
            .iter()
            .map(|found| found.record.identity.to_string())
            .collect();
        warn_of_enabling(&client, &identities).await;
        let lines = roost_http::export_lines_with_logins(identities, logins)?;
        let imported = Import::of_lines(client, lines, &self.input.file, Path::new(ERRORS))?
            .run()
            .await?;
        let failed = imported.failed + imported.unlisted;
        let all = imported.all;
        let causes = imported.causes;
        ensure!(
            failed == 0,
            "{failed} of {all} failed; {ERRORS} says which and why{causes}"
        );
        say!("{} {}", Paint::stdout().good("restored"), names.join(", "));
        Ok(())
    }

    /// Returns the requested devices, each before its modules, and their logins. Twin versions are advanced, because
    /// the devices may have seen later ones.
    fn find_devices(&self) -> anyhow::Result<(Vec<ExportedIdentity>, BTreeMap<DeviceId, Login>)> {
        let mut wanted = Vec::new();
        self.input.read(|found| {
            match found {
                Found::Hub(_) | Found::File(..) => {}
                Found::Discard(id) => wanted.retain(|(partition, _)| *partition != id),
                Found::Rows(id, mut rows) => {
                    rows.retain(|row| self.device.iter().any(|device| row.describes(device)));
                    wanted.extend(rows.into_iter().map(|row| (id, row)));
                }
            }
            Ok(())
        })?;
        let mut identities = BTreeMap::new();
        let mut logins = BTreeMap::new();
        // A partition's twins come after its identities.
        for (_, row) in wanted {
            if let Some(record) = row.identity()? {
                let twin = Twin::default();
                identities.insert(
                    identity_key(&record.identity),
                    ExportedIdentity { record, twin },
                );
            } else if let Some((identity, twin)) = row.twin()? {
                identities
                    .entry(identity_key(&identity))
                    .and_modify(|found| found.twin = twin);
            } else {
                logins.extend(row.login()?);
            }
        }
        let now = clock::after(Duration::ZERO);
        for found in identities.values_mut() {
            found.twin = Twin::new(fork_twin(&found.twin, now).into())?;
        }
        Ok((identities.into_values().collect(), logins))
    }
}

/// Names the disabled devices that the restore enables. Runs before the import, which may fail halfway.
async fn warn_of_enabling(client: &ServiceClient, identities: &[ExportedIdentity]) {
    for ExportedIdentity { record, .. } in identities {
        if record.identity.is_module() || record.status == Status::Disabled {
            continue;
        }
        let id = record.identity.device.as_str();
        let current = match client.get(&["devices", id], &[]).await {
            Ok(response) => response.json::<serde_json::Value>().await,
            Err(error) => Err(error),
        };
        let state = match current {
            Ok(device) if device["status"] == "disabled" => "is disabled",
            Err(error) if !error.is_not_found() => "may be disabled",
            _ => continue,
        };
        let warning = Paint::stdout().bad("warning");
        say!("{warning}: {id} {state}, and the restore enables it, as in the backup");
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
            "{name} is to live on node {node}, which is not among cluster.peers: list it there, or move the hub afterwards"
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

/// Refuses a folder that holds files of another cluster than the one that was backed up.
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
