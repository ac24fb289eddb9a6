//! Merges the folders of a cluster's surviving nodes into one node with the best replica of each group.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures::future::join_all;
use roost_engine::files_to_remove;
use roost_model::{HubId, HubName, NodeId, PartitionId, Timestamp};
use roost_partition::{Partition, SiteMode};
use tokio::time::timeout;

use super::RecoveryError;
use super::founding::{ClusterBuilder, ClusterNodes};
use super::survivor::{StoredReplica, Survivor, open_for_replay, open_partition};
use crate::config::ClusterSettings;
use crate::ids::partition_group;
use crate::meta::MetaState;
use crate::net::transport::Transport;
use crate::replica::confirm::is_majority;
use crate::replica::storage::{STATE, switch};
use crate::storage_error::StorageError;

/// How long a node may take to prove that it is alive.
const DIAL_TIMEOUT: Duration = Duration::from_secs(3);

/// The replicas that the survivors hold. Its methods block on the disk.
#[derive(Debug)]
pub struct Rescue {
    config: ClusterSettings,
    dir: PathBuf,
    /// The surviving nodes, starting with this one.
    survivors: Vec<Survivor>,
    /// The state at the end of the meta group's longest log.
    state: MetaState,
    meta: Replicas,
    /// The replicas of each partition, in the order of the placements in `state`.
    partitions: Vec<Replicas>,
}

/// The replicas of a group, each with the index of its survivor.
#[derive(Debug, Default)]
struct Replicas(Vec<(usize, StoredReplica)>);

// === impl Replicas ===

impl Replicas {
    /// Returns the replica that Raft would elect, which has everything that the others have committed. Ties go to the
    /// first.
    fn best(&self) -> Option<&(usize, StoredReplica)> {
        self.0
            .iter()
            .min_by_key(|(_, replica)| Reverse((replica.last, replica.completeness)))
    }

    fn best_first(&self) -> Vec<&StoredReplica> {
        let best = self.best();
        let others = self.0.iter().filter(|other| Some(*other) != best);
        best.into_iter()
            .chain(others)
            .map(|(_, replica)| replica)
            .collect()
    }

    fn has_majority(&self, survivors: &[Survivor]) -> bool {
        let startable = self
            .0
            .iter()
            .filter(|(index, _)| !survivors[*index].has_lost_log());
        let nodes = startable.map(|(_, replica)| replica.node.get()).collect();
        self.best()
            .is_some_and(|(_, best)| is_majority(&best.voters, &nodes))
    }
}

// === impl Rescue ===

impl Rescue {
    /// Reads this node's data folder and those of other survivors.
    ///
    /// # Errors
    /// A folder is empty, in use, damaged, or of another node or cluster.
    pub fn inspect(
        config: &ClusterSettings,
        dir: &Path,
        others: &[PathBuf],
    ) -> Result<Rescue, RecoveryError> {
        let folders = || [dir].into_iter().chain(others.iter().map(PathBuf::as_path));
        let marked =
            || BTreeSet::from_iter(folders().flat_map(|dir| files_to_remove(&dir.join(STATE))));
        loop {
            let known = marked();
            match Self::read_folders(config, dir, others) {
                // As when a node restarts, the next attempt removes a damaged file of events.
                Err(_) if !marked().is_subset(&known) => {}
                inspected => return inspected,
            }
        }
    }

    fn read_folders(
        config: &ClusterSettings,
        dir: &Path,
        others: &[PathBuf],
    ) -> Result<Rescue, RecoveryError> {
        let no_data = |dir: &Path| RecoveryError::NoData(dir.to_owned());
        let mut survivors = Vec::new();
        let mut meta = Replicas::default();
        let mut state = MetaState::default();
        let folders = [dir].into_iter().chain(others.iter().map(PathBuf::as_path));
        for (index, dir) in folders.enumerate() {
            let survivor = Survivor::open(dir)?;
            let found = survivor.node;
            let me = config.me();
            if index == 0 && found != me {
                let dir = dir.to_owned();
                return Err(StorageError::OtherNode { dir, found, me }.into());
            }
            let known = survivor.meta()?.filter(|(_, known)| known.is_formed());
            let (replica, known) = known.ok_or_else(|| no_data(dir))?;
            if index > 0 && known.cluster != state.cluster {
                return Err(RecoveryError::OtherCluster(dir.to_owned()));
            }
            meta.0.push((index, replica));
            if meta.best().is_some_and(|(best, _)| *best == index) {
                state = known;
            }
            survivors.push(survivor);
        }
        let mut partitions = Vec::new();
        for (hub, id, _) in state.placements() {
            let mut replicas = Replicas::default();
            for (index, survivor) in survivors.iter().enumerate() {
                replicas
                    .0
                    .extend(survivor.replica(hub, id)?.map(|replica| (index, replica)));
            }
            partitions.push(replicas);
        }
        Ok(Rescue {
            config: config.clone(),
            dir: dir.to_owned(),
            survivors,
            state,
            meta,
            partitions,
        })
    }

    /// The hubs that would be rescued.
    pub fn hubs(&self) -> impl Iterator<Item = &HubName> {
        self.state
            .hubs
            .values()
            .map(|hub| &hub.settings.configuration.name)
    }

    /// Returns the hubs that have a copy at another site.
    pub fn hubs_with_other_site(&self) -> impl Iterator<Item = &HubName> {
        let hubs = self.state.hubs.iter();
        hubs.filter(|(id, _)| self.state.site(**id).peer.is_some())
            .map(|(_, hub)| &hub.settings.configuration.name)
    }

    /// Lists the replicas of the meta group (`None`) and of each partition, with the one that a rescue would use first.
    pub fn replicas(
        &self,
    ) -> impl Iterator<Item = (Option<(&HubName, PartitionId)>, Vec<&StoredReplica>)> {
        let named = |(hub, id, _)| Some((self.state.hub_name(hub)?, id));
        let partitions = self.state.placements().map(named).zip(&self.partitions);
        let groups = [(None, &self.meta)].into_iter().chain(partitions);
        groups.map(|(id, replicas)| (id, replicas.best_first()))
    }

    /// The nodes of the cluster whose data folders were not given to the rescue.
    pub fn lost(&self) -> BTreeSet<NodeId> {
        let has_survived =
            |node: &NodeId| self.survivors.iter().any(|survivor| survivor.node == *node);
        self.state
            .nodes
            .keys()
            .copied()
            .filter(|node| !has_survived(node))
            .collect()
    }

    /// Whether a group would be without a majority if all survivors were started as they are.
    pub fn is_needed(&self) -> bool {
        let mut groups = self.partitions.iter().chain([&self.meta]);
        !groups.all(|replicas| replicas.has_majority(&self.survivors))
    }

    /// Returns the survivors whose log is damaged or lacks its newest file.
    pub fn nodes_with_lost_log(&self) -> impl Iterator<Item = NodeId> {
        let damaged = self
            .survivors
            .iter()
            .filter(|survivor| survivor.has_lost_log());
        damaged.map(|survivor| survivor.node)
    }

    /// Returns the id and address of another node that is still running, verified by its certificate.
    pub async fn find_living(&self, transport: &dyn Transport) -> Option<(NodeId, String)> {
        let dials = self.other_nodes().into_iter().map(async |(node, address)| {
            timeout(DIAL_TIMEOUT, transport.dial(node, &address))
                .await
                .ok()?
                .ok()?;
            Some((node, address))
        });
        join_all(dials).await.into_iter().flatten().next()
    }

    /// Makes this node a cluster of its own with the best replica of each group; a partition without one begins empty.
    /// All other ids are retired. Returns the folder in which the node's old databases are kept.
    ///
    /// # Errors
    /// A database fails, for example if the disk is full.
    pub async fn commit(mut self, now: Timestamp) -> Result<PathBuf, RecoveryError> {
        let before = self.dir.join(switch::REPLACED_FOLDER);
        if before.exists() {
            return Err(RecoveryError::EarlierRescue(before));
        }
        let own = self.survivors.first().map(|own| &own.state);
        let builder = ClusterBuilder::begin(&self.dir, own)?;
        let mut modes: BTreeMap<HubId, Vec<SiteMode>> = BTreeMap::new();
        for ((hub, id, _), replicas) in self.state.placements().zip(&self.partitions) {
            if let Some((index, _)) = replicas.best() {
                let mode = self.import_replica(&builder, hub, id, *index)?;
                modes.entry(hub).or_default().push(mode);
            }
        }
        for hub in Vec::from_iter(self.state.hubs.keys().copied()) {
            let modes = modes.remove(&hub).unwrap_or_default();
            self.state.rescue_site(hub, &modes)?;
        }
        let me = self.config.me();
        let others = self.other_nodes().into_iter().map(|(node, _)| node);
        let cluster_nodes = ClusterNodes {
            me,
            nodes: vec![(me, self.config.advertised())],
            retired: others
                .chain(self.state.retired.iter().copied())
                .filter(|node| *node != me)
                .collect(),
        };
        // The nodes to which hubs were confined are now retired.
        self.state.homes.clear();
        self.state.store_lineages();
        // Close the survivors' databases before this node's are moved.
        drop(self.survivors);
        builder.commit(self.state, cluster_nodes, now).await?;
        Ok(before)
    }

    /// Applies the rest of a survivor's log to the new database, first importing its rows unless it is this node.
    /// Returns the partition's resulting site mode.
    fn import_replica(
        &self,
        builder: &ClusterBuilder,
        hub: HubId,
        id: PartitionId,
        index: usize,
    ) -> Result<SiteMode, RecoveryError> {
        let survivor = &self.survivors[index];
        let group = partition_group(hub, id);
        let is_own = index == 0;
        if !is_own {
            Partition::destroy(&builder.state, group)?;
        }
        let mut partition = open_for_replay(&builder.state, &self.state, hub, id)?;
        if !is_own {
            let mut export = open_partition(&survivor.state, hub, id)?.export()?;
            // Rows that were never flushed are all in the log.
            if export.applied().position.is_some() {
                let mut import = partition.import(builder.staging())?;
                while let Some(chunk) = export.next_chunk()? {
                    import.push(chunk)?;
                }
                import.finish()?;
                partition.adopt(import)?;
            }
        }
        survivor.replay(group, partition.applied().position, |entries| {
            Ok(partition.apply_entries(entries).map(drop)?)
        })?;
        Ok(partition.reader().site_mode()?)
    }

    /// Returns the other nodes' addresses, from both the meta state and the configuration.
    fn other_nodes(&self) -> BTreeSet<(NodeId, String)> {
        let known = self
            .state
            .nodes
            .iter()
            .map(|(node, record)| (*node, record.address.clone()));
        let listed = self
            .config
            .peers
            .iter()
            .map(|peer| (NodeId(peer.id), peer.address.clone()));
        known
            .chain(listed)
            .filter(|(node, _)| *node != self.config.me())
            .collect()
    }
}
