//! The task that deletes the expired records of deleted devices, and counts the certificates that expire soon.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::join_all;
use roost_edge::Edge;
use roost_model::document::Issuance;
use roost_model::issued::DeviceCertificates;
use roost_model::kv::{Entry, Keyspace, Transaction};
use roost_model::{DeviceId, ErrorCode, Identity, Level, PartitionId, Timestamp};
use tokio::time::sleep;

use crate::error::Error;
use crate::metrics;

const SWEEP_INTERVAL: Duration = Duration::from_secs(30);
const PAGE_ENTRIES: usize = 256;
/// The pauses after each page, and before each lookup of a device.
const PAGE_PAUSE: Duration = Duration::from_millis(100);
const LOOKUP_PAUSE: Duration = Duration::from_millis(5);

/// Sweeps the partitions that this node leads, in all hubs. Never returns.
pub async fn sweep_certificates(node: Edge) {
    // The hubs that have had an issuing CA. Others get no gauges.
    let mut issuing = BTreeSet::new();
    loop {
        sleep(SWEEP_INTERVAL).await;
        if node.client().level() < Level::V0_6 {
            continue;
        }
        let hubs = node.all_hubs();
        let before = std::mem::take(&mut issuing);
        let mut sweeps = Vec::new();
        for hub in &hubs {
            let id = hub.unit().id();
            let has_gauges =
                before.contains(&id) || !hub.client().document_versions::<Issuance>().is_empty();
            if has_gauges {
                issuing.insert(id);
            }
            sweeps.push(sweep_hub(hub, has_gauges));
        }
        join_all(sweeps).await;
    }
}

async fn sweep_hub(hub: &Edge, has_gauges: bool) {
    let mut expiring = 0;
    for partition in (0..hub.client().partition_count()).map(PartitionId) {
        match sweep_partition(hub, partition).await {
            Ok(count) => expiring += count,
            Err(error) => {
                tracing::debug!(hub = hub.hub_label(), %partition, "cannot sweep the issued certificates: {error}");
            }
        }
    }
    if has_gauges {
        metrics::expiring(hub, expiring, hub.client().expiring_authorities().len());
    }
}

/// Returns the number of devices whose certificate expires soon, or 0 if another node leads the partition.
async fn sweep_partition(hub: &Edge, partition: PartitionId) -> Result<usize, Error> {
    let client = hub.client();
    let mut expiring = 0;
    let mut after: Option<Vec<u8>> = None;
    while client.leads(partition) {
        let page = client
            .list_entries(
                partition,
                Keyspace::Certificate,
                &[],
                after.as_deref(),
                PAGE_ENTRIES,
            )
            .await?;
        let Some(last) = page.last() else {
            return Ok(expiring);
        };
        after = Some(last.key.bytes.clone());
        for entry in page {
            expiring += usize::from(sweep_entry(hub, partition, entry).await?);
        }
        sleep(PAGE_PAUSE).await;
    }
    Ok(0)
}

/// Deletes the entry if it is obsolete. Returns whether it belongs to a device whose certificate expires soon.
async fn sweep_entry(hub: &Edge, partition: PartitionId, entry: Entry) -> Result<bool, Error> {
    let record = DeviceCertificates::from_bytes(&entry.value)?;
    let now = hub.now();
    let has_expired = record.last_expiry.as_secs() < now.as_secs();
    if !has_expired && !is_expiring(&record, now) {
        return Ok(false);
    }
    sleep(LOOKUP_PAUSE).await;
    let device =
        DeviceId::parse(&String::from_utf8_lossy(&entry.key.bytes)).map_err(Error::internal)?;
    match hub.client().identity(&Identity::device(device)).await {
        Ok(_) => return Ok(!has_expired),
        Err(error) if error.code() == ErrorCode::DeviceNotFound => {}
        Err(error) => return Err(error.into()),
    }
    if has_expired && hub.unit().cluster().may_drop_by_age() {
        let transaction = Transaction::default()
            .expect(entry.key.clone(), Some(entry.etag))
            .delete(entry.key);
        hub.client().commit(partition, transaction).await?;
    }
    Ok(false)
}

/// Returns whether the newest certificate is in the last tenth of its lifetime.
pub(super) fn is_expiring(record: &DeviceCertificates, now: Timestamp) -> bool {
    record.recent.first().is_some_and(|newest| {
        now <= newest.expires_at
            && newest.expires_at.since(now) <= newest.expires_at.since(newest.issued_at) / 10
            && !record.is_revoked(&newest.id)
    })
}
