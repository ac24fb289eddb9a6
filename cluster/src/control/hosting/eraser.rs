//! Stops the replicas of deleted hubs and erases their data, and that of hubs that have moved away.
//!
//! The remaining work is derived from the databases, so erasure resumes after downtime or a crash without extra state.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use roost_model::HubId;
use tokio::sync::watch;

use super::stop_replicas;
use crate::blocking;
use crate::control::maintenance;
use crate::ids::partition_of_group;
use crate::meta::MetaState;
use crate::replica::storage::Storage;
use crate::shared::Shared;

const RETRY_DELAY: Duration = Duration::from_secs(10);

/// Erases in a separate task, so that opening other hubs' replicas is not delayed.
pub(super) struct Eraser {
    /// A meta state whose deleted hubs have no running replica here.
    stopped: watch::Sender<Arc<MetaState>>,
}

impl Eraser {
    pub(super) fn start(shared: &Arc<Shared>) -> Eraser {
        let (stopped, states) = watch::channel(Arc::default());
        shared.spawn(run(shared.storage.clone(), states));
        Eraser { stopped }
    }

    /// Stops the replicas of deleted hubs and schedules their erasure. Must not run while a replica is being opened.
    pub(super) async fn stop_deleted_hubs(&self, shared: &Shared, meta: &Arc<MetaState>) {
        let mut deleted: Vec<_> = shared.hubs.read().values().cloned().collect();
        deleted.retain(|hub| meta.is_deleted(hub.id));
        for hub in deleted {
            hub.mark_deleted();
            stop_replicas(shared, &hub).await;
            shared.hubs.write().remove(&hub.id);
        }
        self.stopped.send_if_modified(|known| {
            std::mem::replace(known, meta.clone()).revision != meta.revision
        });
    }
}

async fn run(storage: Storage, mut states: watch::Receiver<Arc<MetaState>>) {
    while states.changed().await.is_ok() {
        let storage = storage.clone();
        let meta = states.borrow_and_update().clone();
        if let Err(error) = blocking::run(move || erase_deleted_hubs(&storage, &meta))
            .await
            .flatten()
        {
            tracing::warn!(%error, "the data of a deleted hub cannot be erased yet");
            tokio::time::sleep(RETRY_DELAY).await;
            states.mark_changed();
        }
    }
}

fn erase_deleted_hubs(storage: &Storage, meta: &MetaState) -> io::Result<()> {
    let groups = storage.log.groups();
    let hub_of = |group| partition_of_group(group).map(|(hub, _)| hub);
    let mut hubs: BTreeSet<HubId> = groups.iter().copied().filter_map(hub_of).collect();
    hubs.extend(roost_partition::stored_hubs(&storage.state).map_err(io::Error::other)?);
    for hub in hubs.into_iter().filter(|hub| meta.is_deleted(*hub)) {
        // Erase the state before the logs, because its flush also makes the deletion in the meta state durable.
        roost_partition::destroy_hub(&storage.state, hub).map_err(io::Error::other)?;
        let mut own = groups.clone();
        own.retain(|group| hub_of(*group) == Some(hub));
        storage.log.remove_groups(&own).map_err(io::Error::other)?;
        tracing::info!(%hub, "the data of a deleted hub is erased");
    }
    Ok(())
}

/// Returns the hubs that may have data on this node.
pub(super) async fn stored_hubs(shared: &Shared) -> BTreeSet<HubId> {
    let state = shared.storage.state.clone();
    let stored = blocking::run(move || roost_partition::stored_hubs(&state)).await;
    // Errors are ignored here: another task exits the node if a database cannot be read.
    stored.into_iter().flatten().flatten().collect()
}

/// Frees the disk space of a hub whose last replica has left this node, and returns whether it succeeded. Keeps the
/// votes in its logs, because the hub may return. Must not run while one of its replicas is being opened.
pub(super) async fn erase_moved_hub(shared: &Arc<Shared>, hub_id: HubId) -> bool {
    let state = shared.storage.state.clone();
    let erased = blocking::run(move || {
        roost_partition::destroy_hub(&state, hub_id).map_err(io::Error::other)
    });
    let hub = shared.meta_state().hub_label(hub_id);
    if let Err(error) = erased.await.flatten() {
        tracing::warn!(hub, %error, "cannot reclaim the disk space of a moved hub yet");
        return false;
    }
    tracing::info!(
        hub,
        "the hub has left this node, and its disk space is free"
    );
    let node = shared.clone();
    shared.spawn(async move { maintenance::compact_log(&node).await });
    true
}
