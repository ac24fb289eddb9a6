//! `roost restore --config`: restores hubs into the empty data folder of a new cluster's first node.

use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use roost::backup::{Backup, FileRestore, Found, InputArgs, adjust, expiry_warnings};
use roost::clock;
use roost::daemon::config::NodeConfig;
use roost::daemon::instance::Instance;
use roost::daemon::run;
use roost::output::{Paint, outln};
use roost_cluster::recovery::Restore;
use roost_http::RestoreOptions;
use roost_model::document::RestoreGrace;
use roost_model::{NodeId, UnitId};

/// Restores each backup as a hub. The first becomes the cluster's first hub.
pub(super) async fn restore(
    config: &NodeConfig,
    inputs: &[InputArgs],
    options: &RestoreOptions,
) -> anyhow::Result<()> {
    let _instance = Instance::claim_for_repair(&config.storage.dir).await?;
    // A new folder is left uncreated, so that a failed restore leaves nothing behind.
    let _files_instance = if config.file_storage().dir.exists() {
        run::claim_files(config).await?
    } else {
        None
    };
    let mut files = FileRestore::new(config.file_storage());
    let restored = write_hubs(config, inputs, options, &mut files).await;
    restored.inspect_err(|_| files.discard())
}

async fn write_hubs(
    config: &NodeConfig,
    inputs: &[InputArgs],
    options: &RestoreOptions,
    files: &mut FileRestore,
) -> anyhow::Result<()> {
    let dir = &config.storage.dir;
    let error_context = || format!("nothing was restored into {}", dir.display());
    let restore = Restore::begin(dir)?;
    let mut hubs = Vec::new();
    let mut summaries = Vec::new();
    for (input, hub) in inputs.iter().zip((0..).map(UnitId)) {
        let backup = input.read(|item| {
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
        adjust(&mut backup.hub, options);
        check_nodes(&backup, config, inputs.len() > 1).with_context(error_context)?;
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
    if inputs.len() > 1 {
        outln!(
            "The cluster has a new cluster key: `roost policy recover --cluster` prints it once the node runs."
        );
    }
    Ok(())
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
