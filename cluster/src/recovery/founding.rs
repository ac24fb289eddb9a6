//! Builds the databases of a new cluster's first node in a work folder, next to any existing data.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use roost_engine::{GroupId, LogOptions, StateOptions, StateStore};
use roost_model::lineage::Lineage;
use roost_model::{Level, NodeId, Timestamp};
use roost_partition::Position;
use tokio::sync::watch;

use super::RecoveryError;
use crate::ids::{META_GROUP, partition_group};
use crate::meta::{MetaMachine, MetaState, NodeRecord, Topology};
use crate::replica::raft::encoding::voters_bytes;
use crate::replica::raft::log_store::LogStore;
use crate::replica::storage::origin::Origin;
use crate::replica::storage::{self, LOG, STATE, switch};

/// The databases under construction. Dropping this before the commit removes them.
#[derive(Debug)]
pub(super) struct ClusterBuilder {
    /// Declared first, so that it is closed before its folder is removed.
    pub(super) state: StateStore,
    work: WorkFolder,
    dir: PathBuf,
}

/// The nodes of the new cluster.
#[derive(Debug)]
pub(super) struct ClusterNodes {
    /// The node that has the data.
    pub(super) me: NodeId,
    /// All nodes with their addresses; the others are sent their replicas when they start.
    pub(super) nodes: Vec<(NodeId, String)>,
    /// Ids that may never join.
    pub(super) retired: BTreeSet<NodeId>,
}

#[derive(Debug)]
struct WorkFolder(PathBuf);

// === impl ClusterBuilder ===

impl ClusterBuilder {
    /// Creates a state database that is empty, or starts with the rows of `base`, whose files are linked and not
    /// copied.
    pub(super) fn begin(
        dir: &Path,
        base: Option<&StateStore>,
    ) -> Result<ClusterBuilder, RecoveryError> {
        let work = WorkFolder(dir.join(switch::UNFINISHED_FOLDER));
        let unusable = |error| storage::io_error(dir, error);
        if work.0.exists() {
            fs::remove_dir_all(&work.0).map_err(unusable)?;
        }
        fs::create_dir_all(&work.0).map_err(unusable)?;
        let path = work.0.join(STATE);
        if let Some(base) = base {
            base.copy_files(&path)?;
        }
        let state = StateStore::open(&path, &roost_partition::tables(), StateOptions::default())?;
        storage::tolerate_damaged_events(&state)?;
        // The new cluster has the newest level.
        roost_partition::enable_zstd(&state)?;
        Ok(ClusterBuilder {
            state,
            work,
            dir: dir.to_owned(),
        })
    }

    /// Returns the folder for files to be ingested.
    pub(super) fn staging(&self) -> &Path {
        &self.work.0
    }

    /// Forks every partition (starts a new history from its current rows), gives each group an empty log with this node
    /// as its only voter, and moves both databases into the data folder.
    pub(super) async fn commit(
        self,
        hubs: MetaState,
        cluster_nodes: ClusterNodes,
        now: Timestamp,
    ) -> Result<(), RecoveryError> {
        let me = cluster_nodes.me;
        let members = voters_bytes([me.get()].into());
        let first = Position { index: 1, term: 1 };
        let mut positions = vec![(META_GROUP, first)];
        for (hub, id, _) in hubs.placements() {
            let group = partition_group(hub, id);
            roost_partition::save_last_messages(&self.state, group, id)?;
            roost_partition::schedule_wills(&self.state, group, now)?;
            let position = roost_partition::fork(&self.state, group, id, members.clone(), now, 0)?;
            positions.push((group, position));
        }
        let parent = hubs.cluster;
        let meta = meta_state(hubs, cluster_nodes);
        if let Some((parent, id)) = parent.zip(meta.cluster) {
            record_origin(&self.state, parent, id)?;
        }
        MetaMachine::open(
            self.state.clone(),
            META_GROUP,
            watch::Sender::default(),
            Level::NEWEST,
        )?
        .initialize(&meta, first, members)?;
        storage::clear_diverged(&self.state)?;
        // Records the folder's owner and flushes the state.
        storage::next_incarnation(&self.state, &self.dir, me)?;
        write_logs(&self.work.0.join(LOG), me, &positions).await?;
        drop(self.state);
        Ok(switch::commit(&self.dir).map_err(|error| storage::io_error(&self.dir, error))?)
    }
}

/// Returns a meta state with the same hubs and keys, but a new cluster id and new nodes.
fn meta_state(hubs: MetaState, cluster_nodes: ClusterNodes) -> MetaState {
    let nodes = cluster_nodes.nodes.into_iter();
    let mut state = MetaState {
        cluster: Some(rand::random()),
        nodes: nodes
            .map(|(node, address)| (node, NodeRecord::new(address)))
            .collect(),
        retired: cluster_nodes.retired,
        level: Level::NEWEST,
        // These refer to nodes of the former cluster. Addresses stay, and get new holders.
        restores: Default::default(),
        moving: None,
        usage: Default::default(),
        topology: Topology::with_healing(hubs.topology.healing),
        ..hubs
    };
    state
        .documents
        .retain(|hub, _| state.hubs.contains_key(hub));
    for hub in state.hubs.values_mut() {
        hub.placement.iter_mut().for_each(Vec::clear);
        // Leave no initial members: the Raft groups already exist, so no node may initialize an empty one.
        hub.initial.clear();
    }
    state.inherit_lineages();
    state.place();
    state
}

/// Marks the node as the first of cluster `id`, which has the data of `parent` and is not established yet.
fn record_origin(state: &StateStore, parent: u128, id: u128) -> Result<(), RecoveryError> {
    // A rescue starts from the node's own rows, which name the parent's ancestors if it was recovered here too.
    let known = Origin::read(state)?.map(|origin| origin.lineage);
    let parent = known.unwrap_or_else(|| Lineage::with_unknown_parent(parent));
    let origin = Origin {
        lineage: parent.child(id),
        is_established: false,
        has_yielded: false,
    };
    Ok(origin.write(state)?)
}

/// Creates empty logs that continue after each group's applied position.
async fn write_logs(
    path: &Path,
    me: NodeId,
    positions: &[(GroupId, Position)],
) -> Result<(), RecoveryError> {
    let logs = roost_engine::LogStore::open(path, LogOptions::default())?;
    for (group, at) in positions {
        LogStore::new(logs.group(*group)?)
            .continue_after(*at, me)
            .await?;
    }
    logs.close();
    Ok(())
}

impl Drop for WorkFolder {
    fn drop(&mut self) {
        // After a commit the folder no longer exists. If removal fails, the next attempt cleans up.
        let _ = fs::remove_dir_all(&self.0);
    }
}
