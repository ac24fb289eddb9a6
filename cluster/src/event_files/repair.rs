//! Replaces damaged files of events with the rows of other replicas.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use roost_engine::DamagedFile;
use roost_model::{NodeId, PartitionId};
use roost_partition::{EventRepair, Reader, WriteSessions};
use tokio::time::{sleep, timeout};

use crate::hub::Hub;
use crate::ids::{partition_group, partition_of_key};
use crate::replica::group::Role;
use crate::replica::partition::PartitionHandle;
use crate::shared::{Cluster, Shared};
use crate::{blocking, metrics};

/// A file can be replaced only while no view is open. After this many attempts, the repair starts again.
const INSTALL_ATTEMPTS: usize = 300;
const INSTALL_INTERVAL: Duration = Duration::from_millis(100);
const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(5);

/// Tries to repair each file in which a read has found damage.
pub(super) async fn repair_all(shared: &Arc<Shared>) {
    let files = shared.storage.state.damaged_files();
    metrics::disks::damaged_files(files.len());
    for file in files {
        let Some((hub, id)) = owner(shared, &file) else {
            continue;
        };
        let replica = hub.partition(id);
        if let Some(replica) = &replica {
            write_sessions(replica, &file).await;
        }
        // An open replica knows whether it shares the history of its peers.
        let reader = match replica {
            Some(replica) => (replica.inner.group.may_serve()).then(|| replica.reader().clone()),
            None => {
                let group = partition_group(hub.id(), id);
                shared.damaged_replicas.lock().get(&group).cloned()
            }
        };
        let Some(reader) = reader.filter(|_| !hub.other_replicas(id).is_empty()) else {
            continue;
        };
        let path = file.path.to_string_lossy();
        let repaired = async {
            let (repair, node) = fetch(&hub, id, begin(shared, reader, &file).await?).await?;
            install(repair).await.map(|()| node)
        };
        match repaired.await {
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

/// Returns the partition that has its events in a file.
pub(super) fn owner(shared: &Arc<Shared>, file: &DamagedFile) -> Option<(Hub, PartitionId)> {
    let (hub, id) = partition_of_key(&file.first_key)?;
    let shared = shared.clone();
    Some((Cluster { shared }.hub(hub)?, id))
}

/// Lets a replica that leads be opened without a damaged file.
pub(super) async fn write_sessions(replica: &PartitionHandle, file: &DamagedFile) {
    let role = *replica.role().borrow();
    if let Role::Leader { term, .. } = role
        && replica.reader().needs_to_open(file)
    {
        let proposal = replica.propose_operation(term, WriteSessions.into());
        // The next round tries again.
        let _ = timeout(PROPOSAL_TIMEOUT, proposal).await;
    }
}

pub(super) async fn begin(
    shared: &Shared,
    reader: Reader,
    file: &DamagedFile,
) -> io::Result<EventRepair> {
    let (file, staging) = (file.clone(), shared.storage.staging.clone());
    let repair = blocking::run(move || reader.repair_events(&file, &staging)).await?;
    let repair = repair.map_err(io::Error::other)?;
    repair.ok_or_else(|| io::Error::other("it has rows beyond the replica's events"))
}

/// Replaces the file as soon as no view is open.
pub(super) async fn install(mut repair: EventRepair) -> io::Result<()> {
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

/// Asks the other replicas in turn for the events that are still missing, because each may have bad blocks of its own.
/// Also returns the node that has sent the last events.
async fn fetch(
    hub: &Hub,
    id: PartitionId,
    mut repair: EventRepair,
) -> io::Result<(EventRepair, NodeId)> {
    loop {
        let before = repair.missing();
        for node in hub.other_replicas(id) {
            let Some(mut pages) = hub.events_from(node, id, repair.missing()).await else {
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
