//! Checks at startup that `storage.dir` and `files.dir` belong together.

use std::io::ErrorKind;
use std::time::SystemTime;

use anyhow::{anyhow, ensure};
use roost_actors::FileStorage;
use roost_cluster::Cluster;

use crate::daemon::config::NodeConfig;

/// Fails if the data folder is empty but uploaded files exist, which suggests a missing mount. Writes nothing.
pub(super) fn check(config: &NodeConfig) -> anyhow::Result<()> {
    let files = config.file_storage();
    ensure!(
        !files.dir.join("owner").is_file(),
        "files.dir {} is the folder of a single hub, as its file `owner` shows; name the folder above it",
        files.dir.display()
    );
    if config.has_data() {
        return Ok(());
    }
    let data = &config.storage.dir;
    ensure!(
        !files.dir.join("state/CURRENT").exists(),
        "files.dir {} holds a node's databases, and storage.dir {} holds none; are the two swapped?",
        files.dir.display(),
        data.display()
    );
    // A joining node checks which cluster the files belong to after it has joined. The storage layer reports an
    // interrupted restore.
    let is_restoring = ["replacement", "replacement.part"]
        .iter()
        .any(|name| data.join(name).exists());
    if !config.is_among_peers() || is_restoring {
        return Ok(());
    }
    for storage in [
        FileStorage {
            dir: data.clone(),
            ..files.clone()
        },
        files,
    ] {
        // An unreadable folder is reported later, when it is locked.
        for hub in storage.hubs().unwrap_or_default() {
            storage.hub_folder(hub).check(|_| false).map_err(|error| anyhow!(
"{error}, but storage.dir {} holds no data; check its path and mount. To start without data, \
                     move the files away or choose an empty files.dir", data.display()))?;
        }
    }
    Ok(())
}

/// Checks that the uploaded files belong to this cluster, and keeps those newer than the data folder from being
/// deleted: the data folder may be an older snapshot that lacks their rows.
pub(super) fn protect_files(
    config: &NodeConfig,
    cluster: &Cluster,
    last_used: Option<SystemTime>,
) -> anyhow::Result<()> {
    let files = config.file_storage();
    files.check_owners(cluster)?;
    let Some(last_used) = last_used else {
        return Ok(());
    };
    for hub in files.hubs()? {
        match files.hub_folder(hub).inherit_since(last_used) {
            // A full `files.dir` must not keep the node from starting.
            Err(error) if error.kind() == ErrorKind::StorageFull => {
                tracing::warn!(%error, "the disk for uploaded files is full; nothing is deleted from it until it has room")
            }
            result => {
                result.map_err(|error| anyhow!("cannot use {}: {error}", files.dir.display()))?
            }
        }
    }
    Ok(())
}
