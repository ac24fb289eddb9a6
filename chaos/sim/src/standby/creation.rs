//! Creates the standby with the calls that `roost standby create` makes.

use anyhow::{Context as _, ensure};
use bytes::Bytes;
use roost_admin::standby::{NewStandby, PeerChange};
use roost_cluster::recovery::HubRestore;
use roost_cluster::{BackupPart, Cluster, Hub, HubRecord, new_cluster_key};
use roost_model::document::{PeerSite, SiteRecord, SiteRole};
use roost_model::{HubId, PartitionId};
use roost_partition::{BackupRow, PartitionBackup};
use roost_service::prelude::*;
use tokio::sync::mpsc;

use super::link;
use super::sites::Sites;
use crate::node::Services;
use crate::plan::PARTITIONS;
use crate::site::Site;

/// Everything that the standby starts from.
struct Base {
    record: HubRecord,
    site: SiteRecord,
    partitions: Vec<(PartitionBackup, Vec<BackupRow>)>,
}

/// Copies the hub from site A to site B, and returns its id there.
pub(super) fn create_standby(sites: &mut Sites) -> anyhow::Result<HubId> {
    let (_, services) = sites.first_node(Site::B)?;
    let cluster = services.hubs.cluster().meta_state().cluster;
    let cluster = cluster.context("the standby's cluster has no id")?;
    let base = sites.command(Site::A, |services| read_base(services, cluster))?;
    sites.command(Site::B, |services| {
        restore(services.hubs.cluster().clone(), base)
    })
}

/// Registers the standby's `cluster` at the primary, and then reads the hub.
async fn read_base(primary: Services, cluster: u128) -> anyhow::Result<Base> {
    let standby = NewStandby {
        cluster: format!("{cluster:032x}"),
        addresses: link::addresses(Site::B),
        ..NewStandby::default()
    };
    let registered = primary.system.hub().register_standby(standby).await?;
    primary
        .system
        .hub()
        .change_peer(PeerChange::default())
        .await?;
    let hub = primary.system.cluster_hub();
    let (_, record) = hub.record_for_standby().await?;
    let mut partitions = Vec::new();
    for id in (0..PARTITIONS).map(PartitionId) {
        partitions.push(read_partition(hub, id).await?);
    }
    let peer = PeerSite {
        pair: u128::from_str_radix(&registered.pair, 16)?,
        cluster: u128::from_str_radix(&registered.cluster, 16)?,
        addresses: link::addresses(Site::A),
        ca: None,
        is_trusted: true,
    };
    let site = SiteRecord {
        epoch: registered.epoch,
        role: SiteRole::Standby,
        timeline: rand::random(),
        peer: Some(peer),
        ..SiteRecord::default()
    };
    Ok(Base {
        record,
        site,
        partitions,
    })
}

async fn read_partition(
    hub: &Hub,
    id: PartitionId,
) -> anyhow::Result<(PartitionBackup, Vec<BackupRow>)> {
    let mut backup = PartitionBackup::new(id);
    let mut rows = Vec::new();
    let mut chunks = hub.base_rows(id).await?;
    while let Some(chunk) = next_chunk(&mut chunks).await? {
        rows.extend(backup.read_rows(chunk)?);
    }
    let events = BackupPart::Events(id, backup.missing_events());
    let mut pages = hub.backup(events).await?;
    while let Some(page) = next_chunk(&mut pages).await? {
        rows.extend(backup.read_events(page)?);
    }
    ensure!(backup.is_exact(), "the base of partition {id} is not exact");
    Ok((backup, rows))
}

/// Returns `None` at the empty chunk that ends a part of a backup.
async fn next_chunk(chunks: &mut mpsc::Receiver<Bytes>) -> anyhow::Result<Option<Bytes>> {
    let chunk = chunks.recv().await.context("the base is cut short")?;
    Ok((!chunk.is_empty()).then_some(chunk))
}

async fn restore(cluster: Cluster, base: Base) -> anyhow::Result<HubId> {
    cluster.set_cluster_key(new_cluster_key()).await?;
    let restore = HubRestore::begin_standby(&cluster, &base.record, false).await?;
    let mut partitions = Vec::new();
    for (id, (backup, rows)) in (0..PARTITIONS).map(PartitionId).zip(base.partitions) {
        restore.write(id, &rows)?;
        partitions.push(backup);
    }
    let committing = restore.commit_standby(base.record, base.site, partitions);
    Ok(committing.await?)
}
