//! Keeps a node from forming a new cluster when its folders show that its data should be there.

use anyhow::{anyhow, ensure};
use roost_actors::FileStorage;

use crate::daemon::config::NodeConfig;

/// Refuses an empty data folder beside a folder that has files, as after a missing mount. Changes nothing.
pub(super) fn check(config: &NodeConfig) -> anyhow::Result<()> {
    if config.has_data() {
        return Ok(());
    }
    let files = config.file_storage();
    let data = &config.storage.dir;
    ensure!(
        !files.dir.join("state/CURRENT").exists(),
        "files.dir {} holds a node's databases, and storage.dir {} holds none; are the two swapped?",
        files.dir.display(),
        data.display()
    );
    // A node that joins checks the owner once it knows its cluster. The storage layer reports an interrupted restore.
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
        // Claiming the folder reports one that cannot be read.
        for hub in storage.hubs().unwrap_or_default() {
            storage.hub_folder(hub).check(|_| false).map_err(|error| anyhow!(
"{error}, but storage.dir {} holds no data; check its path and mount. To form a new cluster, \
                     move the files away or choose an empty files.dir", data.display()))?;
        }
    }
    Ok(())
}
