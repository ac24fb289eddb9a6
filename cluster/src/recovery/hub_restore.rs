//! Restores a hub from the rows of a backup while the cluster serves its other hubs.
//!
//! ```text
//!  reserve an id ─► write the rows at this node ─► fork each partition ─► commit the hub to the meta group
//! ```
//!
//! Forking a partition starts a new history from its restored rows. Its first voters are this node and the nodes in its
//! placement. Only this node has a log, so it is elected and sends the others snapshots; no write is acknowledged
//! before a majority has the data.
//!
//! A standby is created in the same way, without the fork. It may also take the place of an existing hub.

mod base;
mod event_writer;
mod events_first;
mod replacement;
mod standby;

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use roost_engine::StateStore;
use roost_model::document::{DocumentKind, RestoreGrace};
use roost_model::{HubId, NodeId, PartitionId, Timestamp};
use roost_partition::{
    BackupRow, Partition, PartitionBackup, Position, Reader, invariant, suspend_jobs,
};
use tokio::runtime::Handle;

use super::RecoveryError;
use super::row_writer::RowWriter;
use super::survivor::open_partition;
use crate::backup::HubRecord;
use crate::blocking;
use crate::control::hosting;
use crate::control::hub_admin::{FIRST_ELECTION_TIMEOUT, HubAdminError};
use crate::ids::partition_group;
use crate::meta::{Documents, MetaCommand, MetaRejection, Reservation, RestoreCommand, StagedHub};
use crate::replica::raft::encoding::voters_bytes;
use crate::shared::{Cluster, Shared};
pub(crate) use event_writer::receive_events;
pub use standby::ReplacedHub;

/// A restore stops before it leaves the node less free space than this.
const MIN_FREE_BYTES: u64 = 256 << 20;

/// A restore into the running cluster. Dropping it before the commit makes every node erase the restored data.
#[derive(Debug)]
pub struct HubRestore {
    cluster: Cluster,
    hub: HubId,
    /// When the record that preceded the rows was read, in its own cluster's time.
    source_time: Timestamp,
    /// The hub that a standby replaces.
    replaced: Option<HubId>,
    /// The nodes that stage each partition's events. Empty if the events arrive with the rows.
    event_placement: Vec<Vec<NodeId>>,
    writer: RowWriter,
    runtime: Handle,
}

impl HubRestore {
    /// Checks that the cluster can host the hub, and reserves an id for it.
    ///
    /// # Errors
    /// [`HubAdminError`], for example if another hub has one of its names or no cluster key has been created.
    pub async fn begin(cluster: &Cluster, hub: &HubRecord) -> Result<HubRestore, HubAdminError> {
        plan(cluster.shared(), hub)?;
        Self::reserve(cluster, hub.at).await
    }

    async fn reserve(cluster: &Cluster, source_time: Timestamp) -> Result<Self, HubAdminError> {
        let shared = cluster.shared();
        let reservation = Reservation {
            node: shared.me,
            incarnation: cluster.incarnation(),
            token: rand::random(),
        };
        cluster
            .change_hubs(MetaCommand::Restore(RestoreCommand::Reserve(reservation)))
            .await?;
        let hub_id = shared.meta_state().reserved_for(reservation);
        Ok(HubRestore {
            cluster: cluster.clone(),
            hub: hub_id.ok_or(MetaRejection::RestoreAbandoned)?,
            source_time,
            replaced: None,
            event_placement: Vec::new(),
            writer: RowWriter::default(),
            runtime: Handle::current(),
        })
    }

    /// Returns the id of the restored hub.
    pub fn hub_id(&self) -> HubId {
        self.hub
    }

    /// Writes rows of a partition. Blocks on disk I/O.
    ///
    /// # Errors
    /// A row is damaged, the disk is nearly full, or the database fails.
    pub fn write(&self, partition: PartitionId, rows: &[BackupRow]) -> Result<(), RecoveryError> {
        let shared = self.cluster.shared();
        check_room(shared, 0)?;
        let group = partition_group(self.hub, partition);
        Ok(self.writer.write(&shared.storage.state, group, rows)?)
    }

    /// Deletes the rows written for a partition. Blocks on disk I/O.
    ///
    /// # Errors
    /// The database fails.
    pub fn discard(&self, partition: PartitionId) -> Result<(), RecoveryError> {
        let group = partition_group(self.hub, partition);
        Ok(Partition::destroy(
            &self.cluster.shared().storage.state,
            group,
        )?)
    }

    /// Creates the hub from the written rows, on the nodes that the record allows, and waits up to ten seconds for its
    /// leaders. The caller must add the record's addresses with [`Cluster::add_address`].
    ///
    /// # Errors
    /// A partition is incomplete, or as [`HubRestore::begin`]. No hub is created, unless the meta group became
    /// unavailable during the commit, in which case the outcome is unknown.
    pub async fn commit(
        self,
        mut hub: HubRecord,
        partitions: Vec<PartitionBackup>,
    ) -> Result<HubId, RecoveryError> {
        let cluster = &self.cluster;
        let hub_id = self.hub;
        let shared = cluster.shared();
        shared.record_usage().await;
        let restored = plan(shared, &hub)?;
        let node = shared.clone();
        let placement = restored.placement.clone();
        let backed_up_at = hub.at;
        let forks =
            blocking::run(move || fork_all(&node, hub_id, &partitions, &placement, backed_up_at))
                .await??;
        start_logs(shared, hub_id, forks).await?;
        let grace = RestoreGrace::starting_at(shared.time.now());
        let id = shared.meta_state().hub_id(hub_id);
        let documents = Arc::make_mut(&mut hub.documents);
        documents.set_grace(Some(grace));
        if let Some(id) = id {
            documents.inherit_lineage(id);
        }
        self.stage_documents(&hub.documents).await?;
        let commit = RestoreCommand::Commit(hub_id, Box::new(restored));
        cluster.change_hubs(MetaCommand::Restore(commit)).await?;
        shared.await_leaders(hub_id, FIRST_ELECTION_TIMEOUT).await;
        Ok(hub_id)
    }

    async fn stage_documents(&self, documents: &Documents) -> Result<(), HubAdminError> {
        for (key, document) in documents.iter() {
            if key.kind == DocumentKind::BackupOrigin {
                continue;
            }
            let stage = RestoreCommand::Stage(self.hub, key.clone(), document.clone());
            let command = MetaCommand::Restore(stage);
            self.cluster.change_hubs(command).await?;
        }
        Ok(())
    }
}

impl Drop for HubRestore {
    fn drop(&mut self) {
        let shared = self.cluster.shared().clone();
        let hub = self.hub;
        let _entered = self.runtime.enter();
        self.cluster.shared().spawn(async move {
            while shared.meta_state().restores.contains_key(&hub) {
                let release = MetaCommand::Restore(RestoreCommand::Release(hub));
                if shared.propose_meta(release).await.is_ok() {
                    return;
                }
            }
        });
    }
}

/// Places the hub, and checks that the cluster can take it.
fn plan(shared: &Shared, hub: &HubRecord) -> Result<StagedHub, HubAdminError> {
    let meta = shared.meta_state();
    let restored = StagedHub {
        definition: hub.definition.clone(),
        certificate: hub.certificate.clone(),
        routing: hub.routing.clone(),
        home: hub.home.clone(),
        placement: meta.first_placement(&hub.definition, &hub.home),
    };
    meta.check_restored(&restored)?;
    meta.check_majorities(&hub.definition, &hub.home, |node| shared.reaches(node))?;
    Ok(restored)
}

/// Forks and flushes all partitions, and returns their positions.
fn fork_all(
    shared: &Arc<Shared>,
    hub: HubId,
    partitions: &[PartitionBackup],
    placement: &[Vec<NodeId>],
    backed_up_at: Timestamp,
) -> Result<Vec<Position>, RecoveryError> {
    let state = &shared.storage.state;
    let now = shared.time.now();
    let mut forks = Vec::new();
    for (id, nodes) in (0..).map(PartitionId).zip(placement) {
        let group = partition_group(hub, id);
        let partition = partitions.get(usize::from(id.get()));
        partition
            .ok_or_else(|| RecoveryError::Inconsistent(id, "it is missing".to_owned()))?
            .finish_restore(state, group)?;
        suspend_jobs(state, group, &(backed_up_at..now))?;
        roost_partition::save_last_messages(state, group, id)?;
        roost_partition::schedule_wills(state, group, now)?;
        let voters = first_voters(shared, nodes);
        let fork = roost_partition::fork(state, group, id, voters, now, 0)?;
        forks.push(fork);
        open_checked(state, hub, id)?;
    }
    state.flush()?;
    Ok(forks)
}

/// Fails unless this node can write `bytes` more.
fn check_room(shared: &Shared, bytes: u64) -> Result<(), RecoveryError> {
    if shared.storage.log.free_bytes()? < MIN_FREE_BYTES.saturating_add(bytes) {
        return Err(RecoveryError::NoRoom(shared.me));
    }
    Ok(())
}

/// Returns the first membership of a partition that is placed on `nodes`.
fn first_voters(shared: &Shared, nodes: &[NodeId]) -> Bytes {
    let voters = nodes.iter().chain([&shared.me]).map(|node| node.get());
    voters_bytes(voters.collect())
}

/// Opens a partition and checks its counters. One that cannot be opened would stop every node that gets a replica of it.
fn open_checked(state: &StateStore, hub: HubId, id: PartitionId) -> Result<Reader, RecoveryError> {
    let reader = open_partition(state, hub, id)?.reader();
    match invariant::check_counters(&reader)?.first() {
        Some(violation) => Err(RecoveryError::Inconsistent(id, violation.to_string())),
        None => Ok(reader),
    }
}

/// Starts each partition's log after the position of its rows.
async fn start_logs(shared: &Shared, hub: HubId, positions: Vec<Position>) -> io::Result<()> {
    for (id, position) in (0..).map(PartitionId).zip(positions) {
        let mut log = hosting::log_of(shared, partition_group(hub, id))?;
        log.continue_after(position, shared.me).await?;
    }
    Ok(())
}
