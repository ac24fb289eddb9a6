//! `roost restore --config`: restores hubs into the empty data folder of a new cluster's first node.

use std::fs::File;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use roost::backup::{FileRestore, Found, OpenBackup, expiry_warnings};
use roost::clock;
use roost::daemon::config::NodeConfig;
use roost::daemon::instance::Instance;
use roost::daemon::run;
use roost::output::{Paint, outln};
use roost_cluster::recovery::Restore;
use roost_cluster::{HubRecord, MetaRejection, MetaState};
use roost_model::document::RestoreGrace;
use roost_model::{HubId, NodeId};
use rustix::fs::{Access, AtFlags, CWD, accessat};

use super::owner::AsOwner;
use super::space::Space;
use crate::cli::input;

/// An empty data folder. It is locked, so that its node cannot start during the restore.
#[derive(Debug)]
pub(super) struct DataFolder {
    config: NodeConfig,
    _locks: (Instance, Option<Instance>),
}

impl DataFolder {
    pub(super) async fn claim(config: NodeConfig, space: Space) -> anyhow::Result<Self> {
        let dir = &config.storage.dir;
        let _owner = AsOwner::of(dir)?;
        let instance = Instance::claim_for_repair(dir).await?;
        Restore::check_empty(dir)?;
        // A new folder is left uncreated, so that a failed restore leaves nothing behind.
        let files_dir = config.file_storage().dir;
        let files_instance = if files_dir.exists() {
            run::claim_files(&config).await?
        } else {
            warn_unless_creatable(&files_dir);
            None
        };
        // With a separate folder for files, it is unknown which of the two disks needs the space.
        let min_bytes = if files_dir.starts_with(dir) {
            space.min_bytes
        } else {
            0
        };
        Space { min_bytes, ..space }.check_path(dir, "free some, or use another folder")?;
        warn_of_unreadable_certificates(&config);
        Ok(Self {
            config,
            _locks: (instance, files_instance),
        })
    }

    /// Checks that the new cluster can have these hubs. The first becomes its first hub.
    pub(super) fn check(&self, hubs: &[HubRecord], has_several_hubs: bool) -> anyhow::Result<()> {
        let partitions = hubs
            .iter()
            .map(|hub| usize::from(hub.definition.partitions));
        MetaState::check_capacity(hubs.len(), partitions.sum())?;
        let mut names = Vec::new();
        for hub in hubs {
            check_nodes(hub, &self.config, has_several_hubs)?;
            let hosts = Vec::from_iter(hub.definition.settings.configuration.hosts());
            if let Some(name) = hosts.iter().find(|name| names.contains(*name)) {
                bail!(MetaRejection::NameTaken(name.to_string()));
            }
            names.extend(hosts);
        }
        Ok(())
    }

    /// Refuses a folder that holds files of a cluster other than the one that the first hub was backed up from.
    pub(super) fn check_file_owners(&self, first_hub: &HubRecord) -> anyhow::Result<()> {
        let cluster = first_hub.cluster;
        let storage = self.config.file_storage();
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

    /// Restores each backup as a hub, after `adjust` has changed its record, and prints a summary.
    pub(super) async fn restore(
        self,
        backups: Vec<OpenBackup>,
        adjust: impl Fn(&mut HubRecord),
    ) -> anyhow::Result<()> {
        let dir = &self.config.storage.dir;
        let _owner = AsOwner::of(dir)?;
        let mut files = FileRestore::new(self.config.file_storage());
        let summaries = self.write_hubs(backups, adjust, &mut files).await;
        let summaries = summaries
            .inspect_err(|_| files.discard())
            .with_context(|| format!("nothing was restored into {}", dir.display()))?;
        let restored = Paint::stdout().good("restored");
        outln!(
            "{restored} into {}\n{}",
            dir.display(),
            summaries.join("\n")
        );
        Ok(())
    }

    /// Returns a summary of each hub.
    async fn write_hubs(
        &self,
        backups: Vec<OpenBackup>,
        adjust: impl Fn(&mut HubRecord),
        files: &mut FileRestore,
    ) -> anyhow::Result<Vec<String>> {
        let config = &self.config;
        let restore = Restore::begin(&config.storage.dir)?;
        let has_several_hubs = backups.len() > 1;
        let mut hubs = Vec::new();
        let mut summaries = Vec::new();
        for (backup, hub) in backups.into_iter().zip((0..).map(HubId)) {
            let mut backup = backup.read(|item| {
                Ok(match item {
                    Found::Hub(mut record) => {
                        if hub == HubId(0) {
                            self.check_file_owners(&record)?;
                        }
                        adjust(&mut record);
                        return check_nodes(&record, config, has_several_hubs);
                    }
                    Found::Rows(id, rows) => restore.write(hub, id, &rows),
                    Found::Discard(id) => restore.discard(hub, id),
                    Found::File(id, piece) => return files.write(hub, id, piece),
                }?)
            })?;
            adjust(&mut backup.hub);
            check_nodes(&backup.hub, config, has_several_hubs)?;
            super::warn_of_origin(&backup);
            let grace = RestoreGrace::starting_at(clock::after(Duration::ZERO));
            let warnings = expiry_warnings(&backup, grace.until).join("\n");
            summaries.push(format!("{backup}{warnings}"));
            hubs.push((backup.hub, backup.partitions));
        }
        config.file_storage().release()?;
        let now = clock::after(Duration::ZERO);
        restore.commit(hubs, &config.cluster, now).await?;
        Ok(summaries)
    }
}

/// Prints the steps that follow a restore.
pub(super) fn print_next_steps(has_several_hubs: bool) {
    outln!(
        "Start this node first, then its peers with empty folders: `roost cluster status --wait` ends\n\
         when all have their replicas. Keys are those of the backup: repeat any key rotation made since."
    );
    if has_several_hubs {
        outln!(
            "The cluster has a new cluster key: `roost policy recover --cluster` prints it once the node runs."
        );
    }
}

/// Only warns, because the backup may have no files.
fn warn_unless_creatable(files_dir: &Path) {
    if let Some(parent) = files_dir.ancestors().find(|folder| folder.exists())
        && let Err(error) = accessat(CWD, parent, Access::WRITE_OK, AtFlags::EACCESS)
    {
        input::warn(&format!(
            "files cannot be restored, because {} cannot be created: {error}",
            files_dir.display()
        ));
    }
}

/// Only warns, because the certificates can be installed after the restore.
fn warn_of_unreadable_certificates(config: &NodeConfig) {
    let link = &config.cluster.certificates;
    for file in [
        &link.ca,
        &link.certificate,
        &link.key,
        &config.tls.certificate,
        &config.tls.key,
    ] {
        if let Err(error) = File::open(file) {
            input::warn(&format!(
                "the node will not start until it can read {}: {error}",
                file.display()
            ));
        }
    }
}

/// Rejects a home with fewer nodes than the hub has replicas.
pub(super) fn check_home_size(hub: &HubRecord) -> anyhow::Result<()> {
    let (copies, nodes) = (hub.definition.replication, hub.home.len());
    ensure!(
        nodes == 0 || nodes >= usize::from(copies),
        MetaRejection::TooFewNodes { copies, nodes }
    );
    Ok(())
}

/// Rejects a home that the new cluster cannot provide and, if there are other hubs, a hub name that is a node's address.
fn check_nodes(hub: &HubRecord, config: &NodeConfig, has_other_hubs: bool) -> anyhow::Result<()> {
    let cluster = &config.cluster;
    let name = &hub.definition.settings.configuration.name;
    let is_listed = |node: &&NodeId| {
        **node == cluster.me() || cluster.peers.iter().any(|peer| peer.id == node.get())
    };
    if let Some(node) = hub.home.iter().find(|node| !is_listed(node)) {
        bail!(
            "{name} is assigned to node {node}, which is not among cluster.peers: list it there, or move the hub afterwards"
        );
    }
    check_home_size(hub)?;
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
