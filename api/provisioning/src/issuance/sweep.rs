//! The task that deletes the expired records of deleted devices, and counts the devices that are late to renew.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::join_all;
use roost_edge::Edge;
use roost_model::issued::DeviceCertificates;
use roost_model::kv::{Entry, Keyspace, Transaction};
use roost_model::{Authentication, DeviceId, ErrorCode, Identity, PartitionId, Timestamp};
use roost_service::prelude::*;
use tokio::time::sleep;

use crate::error::Error;
use crate::metrics;

const SWEEP_INTERVAL: Duration = Duration::from_secs(30);
const PAGE_ENTRIES: usize = 256;
/// The pauses after each page, and before each lookup of a device.
const PAGE_PAUSE: Duration = Duration::from_millis(100);
const LOOKUP_PAUSE: Duration = Duration::from_millis(5);

/// Sweeps the partitions that this node leads, in the hubs that have had an issuing CA since it started. Never returns.
pub async fn sweep_certificates(node: Edge) {
    let mut issuing = BTreeSet::new();
    loop {
        sleep(SWEEP_INTERVAL).await;
        let mut hubs = node.all_hubs();
        hubs.retain(|hub| {
            issuing.contains(&hub.cluster_hub().id()) || hub.client().has_issuing_authority()
        });
        issuing = hubs.iter().map(|hub| hub.cluster_hub().id()).collect();
        join_all(hubs.iter().map(sweep_hub)).await;
    }
}

async fn sweep_hub(hub: &Edge) {
    let mut expiring = 0;
    for partition in (0..hub.client().partition_count()).map(PartitionId) {
        match sweep_partition(hub, partition).await {
            Ok(count) => expiring += count,
            Err(error) => {
                tracing::debug!(hub = hub.hub_label(), %partition, "cannot sweep the issued certificates: {error}");
            }
        }
    }
    metrics::expiring(hub, expiring, hub.client().expiring_authorities().len());
}

/// Returns the number of devices that are late to renew, or 0 if another node leads the partition.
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

/// Deletes the entry if it is obsolete. Returns whether it belongs to an enabled device that is late to renew.
async fn sweep_entry(hub: &Edge, partition: PartitionId, entry: Entry) -> Result<bool, Error> {
    let record = DeviceCertificates::from_bytes(&entry.value)?;
    let now = hub.now();
    let has_expired = record.last_expiry.as_secs() < now.as_secs();
    let is_late = is_expiring(&record, now);
    if !has_expired && !is_late {
        return Ok(false);
    }
    sleep(LOOKUP_PAUSE).await;
    let device =
        DeviceId::parse(&String::from_utf8_lossy(&entry.key.bytes)).map_err(Error::internal)?;
    match hub.client().identity(&Identity::device(device)).await {
        Ok(view) => {
            let needs_certificate =
                view.record.authentication == Authentication::CertificateAuthority;
            return Ok(is_late && needs_certificate && view.record.is_enabled());
        }
        Err(error) if error.code() == ErrorCode::DeviceNotFound => {}
        Err(error) => return Err(error.into()),
    }
    if has_expired && hub.cluster_hub().cluster().may_drop_by_age() {
        let transaction = Transaction::default()
            .expect(entry.key.clone(), Some(entry.etag))
            .delete(entry.key);
        hub.client().commit(partition, transaction).await?;
    }
    Ok(false)
}

/// Returns whether the newest certificate is in the last tenth of its lifetime, or has expired.
pub(super) fn is_expiring(record: &DeviceCertificates, now: Timestamp) -> bool {
    record.recent.first().is_some_and(|newest| {
        newest.expires_at.since(now) <= newest.expires_at.since(newest.issued_at) / 10
            && !record.is_revoked(&newest.id)
    })
}
