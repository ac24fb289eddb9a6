//! The rows of a standby's base, from their check to the start of their Raft groups.

use std::sync::Arc;

use roost_model::{HubId, NodeId, PartitionId, Timestamp};
use roost_partition::{PartitionBackup, Position};

use super::{check_room, first_voters, open_checked, start_logs};
use crate::blocking;
use crate::ids::partition_group;
use crate::recovery::RecoveryError;
use crate::recovery::survivor::open_partition;
use crate::shared::Shared;

/// A base whose rows this node has written under a reserved hub id.
#[derive(Clone)]
pub(super) struct StagedBase {
    pub(super) shared: Arc<Shared>,
    pub(super) staged: HubId,
    pub(super) partitions: u16,
    /// The primary's epoch.
    pub(super) epoch: u64,
    /// The base has every write that was acknowledged before this time.
    pub(super) taken_at: Timestamp,
}

/// Where the events of a base are.
pub(super) enum BaseEvents {
    /// With its rows. The base is checked, and has about this size.
    Included { bytes: u64 },
    /// In the groups of the hub that is being replaced.
    Staged(Vec<PartitionBackup>),
}

impl StagedBase {
    /// Checks that the primary's log can be replayed on every partition. Returns their approximate size. Blocks.
    pub(super) fn check(&self, partitions: &[PartitionBackup]) -> Result<u64, RecoveryError> {
        let state = &self.shared.storage.state;
        let mut bytes = 0;
        for id in self.ids() {
            let partition = partitions.get(usize::from(id.get()));
            let Some(partition) = partition.filter(|partition| partition.is_exact()) else {
                let reason = "it lacks rows or events that a standby needs";
                return Err(RecoveryError::Inconsistent(id, reason.to_owned()));
            };
            // The rows of missing files stay, because the primary's log may refer to them.
            partition.trim_to_received_events(state, partition_group(self.staged, id))?;
            bytes += open_checked(state, self.staged, id)?.approximate_bytes()?;
        }
        Ok(bytes)
    }

    /// Copies the rows to the closed and empty groups of `hub`. Blocks.
    pub(super) fn copy_to(&self, hub: HubId) -> Result<(), RecoveryError> {
        let storage = &self.shared.storage;
        for id in self.ids() {
            let mut export = open_partition(&storage.state, self.staged, id)?.export()?;
            let mut target = open_partition(&storage.state, hub, id)?;
            let mut import = target.import(&storage.staging)?;
            while let Some(chunk) = export.next_chunk()? {
                check_room(&self.shared, 0)?;
                import.push(chunk)?;
            }
            import.finish()?;
            target.adopt(import)?;
        }
        Ok(())
    }

    /// Like [`StagedBase::copy_to`], for a base whose events are staged in those groups. Checks the result. Blocks.
    pub(super) fn join_events_of(
        &self,
        hub: HubId,
        mut partitions: Vec<PartitionBackup>,
    ) -> Result<(), RecoveryError> {
        let state = &self.shared.storage.state;
        for id in self.ids() {
            check_room(&self.shared, 0)?;
            partitions
                .get_mut(usize::from(id.get()))
                .ok_or_else(|| RecoveryError::Inconsistent(id, "it is missing".to_owned()))?
                .join_staged_events(
                    state,
                    partition_group(self.staged, id),
                    partition_group(hub, id),
                )?;
            open_checked(state, hub, id)?;
        }
        Ok(())
    }

    /// Makes the closed groups of `hub`, which hold the rows, follow the primary. Their logs start in a term of at least
    /// `min_term`.
    pub(super) async fn start_groups(
        &self,
        hub: HubId,
        placement: &[Vec<NodeId>],
        min_term: u64,
    ) -> Result<(), RecoveryError> {
        let base = self.clone();
        let placement = placement.to_vec();
        let starts = blocking::run(move || base.begin_following(hub, &placement, min_term));
        let starts = starts.await??;
        Ok(start_logs(&self.shared, hub, starts).await?)
    }

    fn begin_following(
        &self,
        hub: HubId,
        placement: &[Vec<NodeId>],
        min_term: u64,
    ) -> Result<Vec<Position>, RecoveryError> {
        let state = &self.shared.storage.state;
        let mut starts = Vec::new();
        for (id, nodes) in self.ids().zip(placement) {
            starts.push(roost_partition::begin_following(
                state,
                partition_group(hub, id),
                id,
                first_voters(&self.shared, nodes),
                min_term,
                self.epoch,
                self.taken_at,
            )?);
        }
        state.flush()?;
        Ok(starts)
    }

    fn ids(&self) -> impl Iterator<Item = PartitionId> {
        (0..self.partitions).map(PartitionId)
    }
}
