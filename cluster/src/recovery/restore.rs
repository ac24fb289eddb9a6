//! Restores a backup into a node's data folder.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use roost_admin::Healing;
use roost_model::document::{DocumentKind, RestoreGrace};
use roost_model::{HubId, NodeId, PartitionId, Timestamp};
use roost_partition::{BackupRow, Partition, PartitionBackup, suspend_jobs};

use super::RecoveryError;
use super::founding::{ClusterBuilder, ClusterNodes};
use super::row_writer::RowWriter;
use crate::backup::HubRecord;
use crate::config::ClusterSettings;
use crate::control::hub_admin::new_cluster_key;
use crate::ids::partition_group;
use crate::meta::{AddressCommand, MetaCommand, MetaRejection, MetaState, Topology};
use crate::replica::storage::{LOG, STATE, switch};

/// A restore in progress. Its methods block on the disk; dropped before its commit, it leaves nothing behind.
#[derive(Debug)]
pub struct Restore {
    builder: ClusterBuilder,
    writer: RowWriter,
}

impl Restore {
    /// Checks that `dir` holds no node's data, without changing it.
    ///
    /// # Errors
    /// [`RecoveryError::NotEmpty`].
    pub fn check_empty(dir: &Path) -> Result<(), RecoveryError> {
        if [LOG, STATE].iter().any(|name| dir.join(name).exists()) {
            return Err(RecoveryError::NotEmpty(dir.to_owned()));
        }
        Ok(())
    }

    /// # Errors
    /// [`RecoveryError::NotEmpty`]; the folder cannot be written.
    pub fn begin(dir: &Path) -> Result<Restore, RecoveryError> {
        switch::complete(dir)?;
        Self::check_empty(dir)?;
        Ok(Restore {
            builder: ClusterBuilder::begin(dir, None)?,
            writer: RowWriter::default(),
        })
    }

    /// # Errors
    /// A row is damaged; the database fails, for example if the disk is full.
    pub fn write(
        &self,
        hub: HubId,
        partition: PartitionId,
        rows: &[BackupRow],
    ) -> Result<(), RecoveryError> {
        let group = partition_group(hub, partition);
        Ok(self.writer.write(&self.builder.state, group, rows)?)
    }

    /// Deletes the rows written for a partition.
    ///
    /// # Errors
    /// As [`Restore::write`].
    pub fn discard(&self, hub: HubId, partition: PartitionId) -> Result<(), RecoveryError> {
        Ok(Partition::destroy(
            &self.builder.state,
            partition_group(hub, partition),
        )?)
    }

    /// Creates a cluster of this node and the peers in its configuration. The hubs get the ids 0, 1, … in their order,
    /// and keep the node restrictions and addresses in their records.
    ///
    /// # Errors
    /// A partition is incomplete, or as [`Restore::write`].
    pub async fn commit(
        self,
        hubs: Vec<(HubRecord, impl AsRef<[PartitionBackup]>)>,
        config: &ClusterSettings,
        now: Timestamp,
    ) -> Result<(), RecoveryError> {
        let peers = config.peers.iter();
        let peers = peers.map(|peer| (NodeId(peer.id), peer.address.clone()));
        let cluster_nodes = ClusterNodes {
            me: config.me(),
            nodes: peers.chain([(config.me(), config.advertised())]).collect(),
            retired: BTreeSet::new(),
        };
        let mut state = MetaState {
            // Otherwise the first hub's owner would have rights over the others.
            cluster_key: (hubs.len() > 1).then(new_cluster_key),
            topology: Topology::with_healing(Some(Healing::ON)),
            ..MetaState::default()
        };
        for (mut hub, partitions) in hubs {
            let replication = hub.definition.replication;
            let new_hub = Box::new(hub.definition);
            let name = &new_hub.settings.configuration.name;
            if state.hub_named(name.as_str()).is_some() {
                return Err(MetaRejection::NameTaken(name.to_string()).into());
            }
            state.try_apply(if state.is_formed() {
                MetaCommand::CreateHub(new_hub)
            } else {
                MetaCommand::Form {
                    cluster: hub.cluster,
                    nodes: cluster_nodes.nodes.clone(),
                    definition: new_hub,
                }
            })?;
            let id = state.last_hub;
            state.try_apply(MetaCommand::SetCertificate(id, hub.certificate))?;
            state
                .routing
                .extend(hub.routing.map(|routing| (id, routing)));
            let documents = Arc::make_mut(&mut hub.documents);
            documents.remove_kind(DocumentKind::BackupOrigin);
            documents.set_grace(Some(RestoreGrace::starting_at(now)));
            state.documents.insert(id, hub.documents);
            if !hub.home.is_empty() {
                state.check_home(&hub.home, replication)?;
                state.homes.insert(id, hub.home);
            }
            for ip in hub.addresses {
                let holder = state
                    .nodes_of(id)
                    .first()
                    .copied()
                    .unwrap_or(cluster_nodes.me);
                state.try_apply(MetaCommand::Address(
                    ip,
                    AddressCommand::Add { hub: id, holder },
                ))?;
            }
            for (number, partition) in (0..).zip(partitions.as_ref()) {
                let group = partition_group(id, PartitionId(number));
                partition.finish_restore(&self.builder.state, group)?;
                suspend_jobs(&self.builder.state, group, &(hub.at..now))?;
            }
        }
        self.builder.commit(state, cluster_nodes, now).await
    }
}
