//! Replaces damaged files of events with the rows of other replicas.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use roost_engine::{DamagedFile, GroupId};
use roost_model::NodeId;
use tokio::time::sleep;

use crate::hub::Hub;
use crate::ids::partition_of_group;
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
        for node in hub.other_replicas(replica.id()) {
            match repair(&hub, &replica, &file, node).await {
                Ok(()) => {
                    tracing::warn!(%path, "a damaged file of events is repaired from node {node}: check the disk");
                    metrics::disks::file_repaired();
                    break;
                }
                Err(error) => {
                    tracing::warn!(%path, %node, %error, "a damaged file of events was not repaired")
                }
            }
        }
    }
}

/// Returns the replica that has its events in a file, unless its history may differ from that of its peers.
fn owner(shared: &Arc<Shared>, file: &DamagedFile) -> Option<(Hub, PartitionHandle)> {
    let (hub, id) =
        partition_of_group(GroupId(u32::from_be_bytes(*file.first_key.first_chunk()?)))?;
    let hub = Cluster {
        shared: shared.clone(),
    }
    .hub(hub)?;
    let replica = hub.partition(id)?;
    replica.inner.group.may_serve().then_some((hub, replica))
}

async fn repair(
    hub: &Hub,
    replica: &PartitionHandle,
    file: &DamagedFile,
    node: NodeId,
) -> io::Result<()> {
    let (reader, file) = (replica.reader().clone(), file.clone());
    let staging = hub.shared().storage.staging.clone();
    let repair = blocking::run(move || reader.repair_events(&file, &staging)).await?;
    let repair = repair.map_err(io::Error::other)?;
    let mut repair =
        repair.ok_or_else(|| io::Error::other("it has rows beyond the replica's events"))?;
    let pages = hub.events_from(node, replica.id(), repair.missing()).await;
    let mut pages = pages.ok_or_else(|| io::Error::other("that node cannot send the events"))?;
    while let Some(page) = pages.recv().await {
        let pushed = blocking::run_in_background(move || repair.push(page).map(|()| repair));
        repair = pushed.await?.map_err(io::Error::other)?;
    }
    for _ in 0..INSTALL_ATTEMPTS {
        let installed;
        (installed, repair) = blocking::run(move || (repair.install(), repair)).await?;
        if installed.map_err(io::Error::other)? {
            return Ok(());
        }
        sleep(INSTALL_INTERVAL).await;
    }
    Err(io::Error::other(
        "a snapshot, backup or verification is still reading the tables",
    ))
}
