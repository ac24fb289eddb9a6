//! The task that resumes stalled operations in the partitions that this node leads.

use std::time::Duration;

use futures::future::join_all;
use roost_edge::Edge;
use roost_model::PartitionId;
use tokio_util::sync::CancellationToken;

use super::resume_if_stalled;
use crate::catalog::Catalog;
use crate::error::Error;
use crate::store::Store;

const SCAN_INTERVAL: Duration = Duration::from_secs(2);
/// Maximum number of pending operations that one scan reads per partition.
const SCAN_LIMIT: usize = 256;

/// Finishes the registrations whose node has stopped and whose device does not poll, for all hubs, until `shutdown`.
pub async fn resume_registrations(edge: Edge, shutdown: CancellationToken) {
    let scan = async {
        loop {
            tokio::time::sleep(SCAN_INTERVAL).await;
            join_all(edge.all_hubs().iter().map(scan_hub)).await;
        }
    };
    shutdown.run_until_cancelled(scan).await;
}

async fn scan_hub(edge: &Edge) {
    if !Catalog::of(edge).is_ok_and(|catalog| catalog.settings().is_ok()) {
        return;
    }
    let client = edge.client();
    for partition in (0..client.partition_count()).map(PartitionId) {
        if client.leads(partition)
            && let Err(error) = scan_partition(edge, partition).await
        {
            tracing::debug!(hub = edge.hub_label(), %partition, "cannot read the open registrations: {error}");
        }
    }
}

async fn scan_partition(edge: &Edge, partition: PartitionId) -> Result<(), Error> {
    for registration in Store(edge)
        .pending_registrations(partition, SCAN_LIMIT)
        .await?
    {
        resume_if_stalled(edge, &registration);
    }
    Ok(())
}
