//! Replaces a hub's data in place with a staged base of its primary. The hub keeps its id, because a cluster's first hub
//! cannot be deleted.
//!
//! ```text
//!  role Replacing ─► every node erases its replicas ─► this node copies the rows and files ─► role Standby
//! ```
//!
//! No node opens a replica of a hub that is being replaced, and only the last step ends that role. After a failure in
//! between, the next attempt erases whatever this one has left.

use std::collections::BTreeSet;
use std::io;

use roost_model::HubId;
use roost_model::document::SiteRole;

use super::base::{BaseEvents, StagedBase};
use super::check_room;
use crate::backup::HubRecord;
use crate::blocking;
use crate::control::hosting::replacement::{EraseReplicas, Erased};
use crate::control::hub_admin::HubAdminError::{self, Impossible};
use crate::meta::{MetaCommand, MetaOutcome, MetaRejection, SiteChange, StagedHub};
use crate::recovery::RecoveryError;
use crate::shared::Shared;

/// Moves the staged files to the given hub. Blocks.
pub(super) type MoveFiles = Box<dyn FnOnce(HubId) -> io::Result<()> + Send>;

/// A hub, and the record that replaces its own.
pub(super) struct Replacement {
    pub(super) hub: HubId,
    /// The hub's role when the replacement was planned.
    pub(super) role: SiteRole,
    pub(super) copy: StagedHub,
}

impl Replacement {
    /// Checks that all nodes are up, and that the cluster has room for `source` in place of `hub`.
    pub(super) fn plan(
        shared: &Shared,
        hub: HubId,
        source: &HubRecord,
    ) -> Result<Self, HubAdminError> {
        let meta = shared.meta_state();
        if let Some(node) = meta.nodes.keys().find(|node| !shared.reaches(**node)) {
            // The node that has received a copy has its only replicas at first, and then cannot be removed.
            return Err(Impossible(format!(
                "node {node} is down, and every node must erase the hub's old data: start it, or remove it with \
                 `roost cluster remove --id {node}`. If the hub has lost its quorum with that node, retire it with `roost \
                 hub rescue {}` instead, and accept the loss of the data that is to be replaced",
                meta.hub_label(hub)
            )));
        }
        Ok(Self {
            hub,
            role: meta.site_role(hub),
            copy: StagedHub {
                definition: source.definition.clone(),
                certificate: source.certificate.clone(),
                routing: source.routing.clone(),
                home: BTreeSet::new(),
                placement: meta.replacement_placement(hub, &source.definition)?,
            },
        })
    }

    /// Gives the hub the role `Replacing` under the reservation `staged`, and erases its replicas.
    pub(super) async fn erase(
        &self,
        shared: &Shared,
        staged: HubId,
        keeps_events: bool,
    ) -> Result<Erased, HubAdminError> {
        let (hub, role) = (self.hub, self.role);
        let revision = propose(shared, hub, SiteChange::BeginReplacement { staged, role }).await?;
        if role != SiteRole::Replacing {
            let name = shared.meta_state().hub_label(hub);
            tracing::warn!(hub = name, "discarding the hub's data for a new copy");
        }
        let erase = EraseReplicas {
            hub,
            staged,
            revision,
        };
        let placement = if keeps_events {
            &self.copy.placement[..]
        } else {
            &[]
        };
        erase.at_all_nodes(shared, placement).await
    }

    /// Replaces the hub with a base, and returns the hub's id.
    pub(super) async fn run(
        self,
        base: &StagedBase,
        events: BaseEvents,
        move_files: MoveFiles,
    ) -> Result<HubId, RecoveryError> {
        let hub = self.hub;
        let shared = &base.shared;
        let staged = base.staged;
        // A failed attempt has left no data to protect, and its closed replicas cannot be measured.
        if self.role != SiteRole::Replacing
            && let BaseEvents::Included { bytes } = events
        {
            // The base is on the disk twice until the commit, in place of the old data.
            let old_bytes = local_bytes(shared, hub).await?;
            check_room(shared, bytes.saturating_sub(old_bytes))?;
        }

        let keeps_events = matches!(events, BaseEvents::Staged(_));
        let erased = self.erase(shared, staged, keeps_events).await?;
        let rows = base.clone();
        blocking::run(move || match events {
            BaseEvents::Included { .. } => rows.copy_to(hub),
            BaseEvents::Staged(partitions) => rows.join_events_of(hub, partitions),
        })
        .await??;
        blocking::run(move || move_files(hub)).await??;
        base.start_groups(hub, &self.copy.placement, erased.term + 1)
            .await?;
        let copy = Box::new(self.copy);
        propose(shared, hub, SiteChange::CommitReplacement { staged, copy }).await?;
        Ok(hub)
    }
}

/// Returns the approximate size of this node's open replicas of a hub.
async fn local_bytes(shared: &Shared, hub: HubId) -> Result<u64, RecoveryError> {
    let hosted = shared.hosted_hub(hub).ok_or(MetaRejection::UnknownHub)?;
    let mut bytes = 0;
    for replica in hosted.replicas() {
        let reader = replica.reader().clone();
        bytes += blocking::run(move || reader.approximate_bytes()).await??;
    }
    Ok(bytes)
}

/// Returns the revision of the meta state that has the change.
async fn propose(shared: &Shared, hub: HubId, change: SiteChange) -> Result<u64, HubAdminError> {
    let entry = MetaCommand::Site(hub, change);
    let revision = match Box::pin(shared.propose_meta(entry)).await? {
        MetaOutcome::Revised(revision) => revision,
        MetaOutcome::Done => shared.meta_state().revision,
        MetaOutcome::Rejected(MetaRejection::PreconditionFailed) => {
            return Err(Impossible(
                "the hub's role has changed meanwhile, or another copy or restore is running in this cluster"
                    .to_owned(),
            ));
        }
        MetaOutcome::Rejected(rejection) => return Err(rejection.into()),
    };
    shared.await_revision_everywhere(revision).await;
    Ok(revision)
}
