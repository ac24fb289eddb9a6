//! Removes the files of deleted hubs and abandoned restores.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use roost_cluster::{Cluster, MetaState, blocking};
use roost_model::UnitId;

/// The check repeats because a write in flight may recreate a folder.
const RECHECK_INTERVAL: Duration = Duration::from_secs(60);

pub(crate) async fn erase_deleted_hubs(cluster: Cluster, dir: PathBuf) {
    let mut meta = cluster.meta();
    loop {
        let (state, folder) = (meta.borrow_and_update().clone(), dir.clone());
        if let Ok(Err(error)) = blocking::run(move || erase(&folder, &state)).await {
            tracing::warn!(dir = %dir.display(), %error, "cannot erase the files of a deleted hub");
        }
        if let Ok(Err(_)) = tokio::time::timeout(RECHECK_INTERVAL, meta.changed()).await {
            return;
        }
    }
}

fn erase(dir: &Path, meta: &MetaState) -> io::Result<()> {
    if !dir.exists() {
        return Ok(());
    }
    for entry in std::fs::read_dir(dir)? {
        let entry = entry?;
        let hub = entry
            .file_name()
            .to_str()
            .and_then(|name| name.parse().ok());
        if hub.is_some_and(|hub| meta.is_deleted(UnitId(hub))) {
            std::fs::remove_dir_all(entry.path())?;
        }
    }
    Ok(())
}
