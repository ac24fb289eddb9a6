//! From the rows of a backup to a node's data folder.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};

use roost_model::{NodeId, PartitionId, Timestamp, UnitId};
use roost_partition::{BackupRow, Partition, PartitionBackup, PartitionError};

use super::RecoveryError;
use super::founding::{Founding, Roster};
use crate::backup::HubRecord;
use crate::config::ClusterSettings;
use crate::hub_admin::new_cluster_key;
use crate::ids::partition_group;
use crate::meta::{MetaCommand, MetaRejection, MetaState};
use crate::storage::{LOG, STATE, switch};

/// Rows are flushed after so many bytes. A write that RocksDB stalls behind a failed flush waits for free space
/// without end, whereas a flush reports the full disk.
const FLUSH_STEP: usize = 32 << 20;

/// A restore that is under way. Its methods block on the disk; dropped before its commit, it leaves nothing behind.
#[derive(Debug)]
pub struct Restore {
    founding: Founding,
    unflushed: AtomicUsize,
}

impl Restore {
    /// # Errors
    /// [`RecoveryError::NotEmpty`]; the folder cannot be written.
    pub fn begin(dir: &Path) -> Result<Restore, RecoveryError> {
        switch::complete(dir)?;
        if [LOG, STATE].iter().any(|name| dir.join(name).exists()) {
            return Err(RecoveryError::NotEmpty(dir.to_owned()));
        }
        Ok(Restore {
            founding: Founding::begin(dir, None)?,
            unflushed: AtomicUsize::new(0),
        })
    }

    /// # Errors
    /// The database fails, as when the disk is full.
    pub fn write(
        &self,
        unit: UnitId,
        partition: PartitionId,
        rows: &[BackupRow],
    ) -> Result<(), RecoveryError> {
        let group = partition_group(unit, partition);
        BackupRow::write_all(rows, &self.founding.state, group)?;
        let bytes = rows.iter().map(BackupRow::size).sum();
        if self.unflushed.fetch_add(bytes, Ordering::Relaxed) + bytes >= FLUSH_STEP {
            self.unflushed.store(0, Ordering::Relaxed);
            self.founding.state.flush().map_err(PartitionError::from)?;
        }
        Ok(())
    }

    /// Forgets what was written of a partition.
    ///
    /// # Errors
    /// As [`Restore::write`].
    pub fn discard(&self, unit: UnitId, partition: PartitionId) -> Result<(), RecoveryError> {
        Ok(Partition::destroy(
            &self.founding.state,
            partition_group(unit, partition),
        )?)
    }

    /// Founds a cluster of this node and the peers in its configuration. The hubs get the units 0, 1, … in their order.
    ///
    /// # Errors
    /// A partition is not whole, or as [`Restore::write`].
    pub async fn commit(
        self,
        hubs: Vec<(HubRecord, impl AsRef<[PartitionBackup]>)>,
        config: &ClusterSettings,
        now: Timestamp,
    ) -> Result<(), RecoveryError> {
        let mut state = MetaState {
            // Else the first hub's owner would have rights over the others.
            cluster_key: (hubs.len() > 1).then(new_cluster_key),
            ..MetaState::default()
        };
        for (hub, partitions) in hubs {
            let unit = Box::new(hub.unit);
            let name = &unit.settings.configuration.name;
            if state.hub_named(name.as_str()).is_some() {
                return Err(MetaRejection::NameTaken(name.to_string()).into());
            }
            state.try_apply(match state.is_formed() {
                true => MetaCommand::CreateUnit(unit),
                false => MetaCommand::Form {
                    cluster: hub.cluster,
                    nodes: Vec::new(),
                    unit,
                },
            })?;
            let id = state.last_unit;
            state.try_apply(MetaCommand::SetCertificate(id, hub.certificate))?;
            state
                .routing
                .extend(hub.routing.map(|routing| (id, routing)));
            for (number, partition) in (0..).zip(partitions.as_ref()) {
                partition.finish_restore(
                    &self.founding.state,
                    partition_group(id, PartitionId(number)),
                )?;
            }
        }
        let peers = config.peers.iter();
        let peers = peers.map(|peer| (NodeId(peer.id), peer.address.clone()));
        let roster = Roster {
            me: config.me(),
            nodes: peers.chain([(config.me(), config.advertised())]).collect(),
            retired: BTreeSet::new(),
        };
        self.founding.commit(state, roster, now).await
    }
}
