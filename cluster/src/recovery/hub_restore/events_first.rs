//! Creates a standby whose events arrive before its base.
//!
//! The hub has the role `Replacing` throughout, and its groups hold only staged events. Each request continues from those
//! under a reservation of its own, which fences all earlier requests.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use roost_model::document::{SiteRecord, SiteRole};
use roost_model::{PartitionId, codec};

use super::HubRestore;
use super::event_writer::{EventWriter, Target};
use super::standby::Plan;
use crate::backup::HubRecord;
use crate::control::hub_admin::HubAdminError::{self, Impossible};
use crate::meta::{MetaCommand, MetaRejection, RestoreCommand};
use crate::recovery::RecoveryError;
use crate::shared::Cluster;
use crate::site;

impl HubRestore {
    /// Returns whether all nodes of the cluster are up.
    pub fn can_stage_events(cluster: &Cluster) -> bool {
        let meta = cluster.shared().meta_state();
        meta.nodes
            .keys()
            .all(|node| cluster.shared().reaches(*node))
    }

    /// Creates the hub with the role `Replacing`, or gives that role to the existing one and erases all but its events.
    ///
    /// # Errors
    /// As [`HubRestore::check_standby`], or another restore is running.
    pub async fn prepare_standby(
        cluster: &Cluster,
        mut hub: HubRecord,
        site: &SiteRecord,
        discard: bool,
    ) -> Result<(), HubAdminError> {
        let plan = plan_exclusively(cluster, &hub, discard).await?;
        let restore = Self::reserve(cluster, hub.at).await?;
        match plan {
            Plan::NewHub(restored) => {
                let site = site.in_epoch(site.epoch, SiteRole::Replacing);
                Arc::make_mut(&mut hub.documents).make_standby(&site);
                restore.stage_documents(&hub.documents).await?;
                let commit = RestoreCommand::Commit(restore.hub, restored);
                cluster.change_hubs(MetaCommand::Restore(commit)).await
            }
            Plan::InPlace(replacement) => {
                Box::pin(replacement.erase(cluster.shared(), restore.hub, true))
                    .await
                    .map(drop)
            }
        }
    }

    /// Like [`HubRestore::begin_standby`], for a hub with the role `Replacing` and a base without events. Also describes
    /// the events that all nodes of each partition have, for [`Hub::missing_events`](crate::Hub::missing_events).
    ///
    /// # Errors
    /// As [`HubRestore::prepare_standby`], or the hub has another role.
    pub async fn continue_standby(
        cluster: &Cluster,
        hub: &HubRecord,
    ) -> Result<(HubRestore, Vec<Vec<u8>>), HubAdminError> {
        let replacement = match plan_exclusively(cluster, hub, true).await? {
            Plan::InPlace(replacement) if replacement.role == SiteRole::Replacing => replacement,
            _ => {
                let reason = "there is no unfinished copy: the hub was deleted, or another command has finished it";
                return Err(Impossible(reason.to_owned()));
            }
        };
        let mut restore = Self::reserve(cluster, hub.at).await?;
        let erased = Box::pin(replacement.erase(cluster.shared(), restore.hub, true)).await?;
        restore.replaced = Some(replacement.hub);
        restore.event_placement = replacement.copy.placement;
        let held = erased
            .held
            .values()
            .map(|held| codec::encode(site::events::VERSION, held));
        Ok((restore, held.collect()))
    }

    /// Stages the chunks of [`Hub::missing_events`](crate::Hub::missing_events) at this node and, if `with_peers` is set,
    /// at the partition's nodes. Blocks.
    ///
    /// # Errors
    /// A chunk is damaged, a node fails, or `chunks` does. In the last case, the earlier chunks are kept.
    pub fn stage_events(
        &self,
        partition: PartitionId,
        with_peers: bool,
        chunks: &mut dyn Iterator<Item = io::Result<Bytes>>,
    ) -> Result<(), RecoveryError> {
        let nodes = self.event_placement.get(usize::from(partition.get()));
        let (hub, nodes) = self
            .replaced
            .zip(nodes)
            .ok_or(MetaRejection::RestoreAbandoned)?;
        let target = Target {
            hub,
            staged: self.hub,
            partition,
        };
        let nodes = if with_peers { &nodes[..] } else { &[] };
        let shared = self.cluster.shared().clone();
        let mut writer = self
            .runtime
            .block_on(EventWriter::open(shared, target, nodes))?;
        let end = loop {
            match chunks.next() {
                Some(Ok(chunk)) => writer = self.runtime.block_on(writer.push(chunk))?,
                end => break end.transpose(),
            }
        };
        self.runtime.block_on(writer.close())?;
        end?;
        Ok(())
    }
}

/// Plans a standby once the previous request has released its reservation.
async fn plan_exclusively(
    cluster: &Cluster,
    hub: &HubRecord,
    discard: bool,
) -> Result<Plan, HubAdminError> {
    if !cluster
        .shared()
        .await_meta(|meta| meta.restores.is_empty())
        .await
    {
        let reason = "another copy or restore is running in this cluster: wait until it has ended";
        return Err(Impossible(reason.to_owned()));
    }
    Box::pin(Plan::of(cluster, hub, discard)).await
}
