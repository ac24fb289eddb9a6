//! Once writes have stopped, all nodes of both sites hold the same settings and rows, apart from a site's own.

use anyhow::{Context as _, ensure};
use roost_actors::HubClient;
use roost_model::{HubId, PartitionId};
use roost_partition::{BackupRow, PartitionBackup, Reader};

use crate::world::World;

/// An export begins with the rows that hold the log position and the membership, which differ between sites. It omits
/// the slots and the site mode.
const OWN_ROWS: usize = 2;
const PAGE_BYTES: usize = 1 << 20;

/// Describes the first difference between two nodes, or why one cannot be read. Takes each site and the hub's id.
pub(crate) fn difference(sites: [(&World, HubId); 2]) -> Option<String> {
    let error = compare(sites).err()?;
    Some(format!("both sites hold the same data: {error:#}"))
}

fn compare(sites: [(&World, HubId); 2]) -> anyhow::Result<()> {
    let mut nodes = Vec::new();
    for (world, hub) in sites {
        let site = world.history().site().context("a world is no site")?;
        for (id, node) in &world.nodes {
            let name = format!("node {id} of {site}");
            let services = node.services_of(hub);
            let services = services.with_context(|| format!("{name} does not run the hub"))?;
            nodes.push((name, services.system.hub()));
        }
    }
    let ((first_name, first), others) = nodes.split_first().context("there is no node")?;
    for (name, other) in others {
        compare_nodes(first, other).with_context(|| format!("{first_name} and {name}"))?;
    }
    Ok(())
}

fn compare_nodes(one: &HubClient, other: &HubClient) -> anyhow::Result<()> {
    ensure!(
        one.configuration()?.0 == other.configuration()?.0,
        "the configurations differ"
    );
    ensure!(
        one.consumer_groups() == other.consumer_groups(),
        "the consumer groups differ"
    );
    ensure!(one.policies() == other.policies(), "the policies differ");
    ensure!(
        one.routing().document == other.routing().document,
        "the routes differ"
    );
    for id in (0..one.partition_count()).map(PartitionId) {
        let replicas = one
            .cluster_hub()
            .partition(id)
            .zip(other.cluster_hub().partition(id));
        let (own, theirs) = replicas.with_context(|| format!("partition {id} is missing"))?;
        compare_replicas(own.reader(), theirs.reader())
            .with_context(|| format!("partition {id}"))?;
    }
    Ok(())
}

fn compare_replicas(one: &Reader, other: &Reader) -> anyhow::Result<()> {
    // These share a row with the log position.
    let [own, theirs] = [one, other].map(|reader| (reader.bounds(), reader.last_epoch()));
    ensure!(own == theirs, "the counters are {own:?} and {theirs:?}");
    let own = shared_rows(one)?;
    let theirs = shared_rows(other)?;
    for index in 0..own.len().max(theirs.len()) {
        let (row, their_row) = (own.get(index), theirs.get(index));
        ensure!(row == their_row, "a row is {row:?} and {their_row:?}");
    }
    Ok(())
}

/// Reads the rows that must be equal at both sites, including indexes and events.
fn shared_rows(reader: &Reader) -> anyhow::Result<Vec<BackupRow>> {
    let mut backup = PartitionBackup::new(reader.partition());
    let mut rows = Vec::new();
    let mut export = reader.base_rows()?;
    while let Some(chunk) = export.next_chunk()? {
        rows.extend(backup.read_rows(chunk)?);
    }
    while let Some((page, _)) = reader.backup_events(backup.missing_events(), PAGE_BYTES)? {
        rows.extend(backup.read_events(page)?);
    }
    Ok(rows.into_iter().skip(OWN_ROWS).collect())
}
