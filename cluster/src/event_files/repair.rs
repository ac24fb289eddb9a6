//! Replaces damaged files of events with the rows of other replicas.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use roost_engine::DamagedFile;
use roost_model::NodeId;
use roost_partition::EventRepair;
use tokio::time::sleep;

use crate::hub::Hub;
use crate::ids::partition_of_key;
use crate::replica::partition::PartitionHandle;
use crate::shared::{Cluster, Shared};
use crate::{blocking, metrics};

/// A file can be replaced only while no view is open. After this many attempts, the repair starts again.
const INSTALL_ATTEMPTS: usize = 300;
const INSTALL_INTERVAL: Duration = Duration::from_millis(100);

/// Tries to repair each file in which a read has found damage.
pub(super) async fn repair_all(shared: &Arc<Shared>) {
    let files = shared.storage.state.damaged_files();
    metrics::disks::damaged_files(files.len());
    for file in files {
        let Some((hub, replica)) = owner(shared, &file) else {
            continue;
        };
        let path = file.path.to_string_lossy();
        match repair(&hub, &replica, &file).await {
            Ok(node) => {
                tracing::warn!(%path, "a damaged file of events is repaired from node {node}: check the disk");
                metrics::disks::file_repaired();
            }
            Err(error) => {
                tracing::warn!(%path, %error, "a damaged file of events was not repaired")
            }
        }
    }
}

/// Returns the replica that has its events in a file, if it has peers and shares their history.
fn owner(shared: &Arc<Shared>, file: &DamagedFile) -> Option<(Hub, PartitionHandle)> {
    let (hub, id) = partition_of_key(&file.first_key)?;
    let hub = Cluster {
        shared: shared.clone(),
    }
    .hub(hub)?;
    let replica = hub.partition(id)?;
    let has_peers = !hub.other_replicas(id).is_empty();
    (has_peers && replica.inner.group.may_serve()).then_some((hub, replica))
}

/// Returns the node that has sent the last events.
async fn repair(hub: &Hub, replica: &PartitionHandle, file: &DamagedFile) -> io::Result<NodeId> {
    let (reader, file) = (replica.reader().clone(), file.clone());
    let staging = hub.shared().storage.staging.clone();
    let repair = blocking::run(move || reader.repair_events(&file, &staging)).await?;
    let repair = repair.map_err(io::Error::other)?;
    let repair =
        repair.ok_or_else(|| io::Error::other("it has rows beyond the replica's events"))?;
    let (mut repair, node) = fetch(hub, replica, repair).await?;
    for _ in 0..INSTALL_ATTEMPTS {
        let installed;
        (installed, repair) = blocking::run(move || (repair.install(), repair)).await?;
        if installed.map_err(io::Error::other)? {
            return Ok(node);
        }
        sleep(INSTALL_INTERVAL).await;
    }
    Err(io::Error::other(
        "a snapshot, backup or verification is still reading the tables",
    ))
}

/// Asks the other replicas in turn for the events that are still missing, because each may have bad blocks of its own.
async fn fetch(
    hub: &Hub,
    replica: &PartitionHandle,
    mut repair: EventRepair,
) -> io::Result<(EventRepair, NodeId)> {
    loop {
        let before = repair.missing();
        for node in hub.other_replicas(replica.id()) {
            let Some(mut pages) = hub.events_from(node, replica.id(), repair.missing()).await
            else {
                continue;
            };
            while let Some(page) = pages.recv().await {
                let pushed =
                    blocking::run_in_background(move || repair.push(page).map(|()| repair));
                repair = pushed.await?.map_err(io::Error::other)?;
            }
            if repair.missing().is_empty() {
                return Ok((repair, node));
            }
        }
        if repair.missing() == before {
            return Err(io::Error::other(format!(
                "no other replica can send event {}",
                before.start
            )));
        }
    }
}
