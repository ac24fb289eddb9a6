//! Creates a standby from an exact base of its primary. Unlike a restore, this changes no row: the primary's log is
//! replayed on them.

use std::io;
use std::sync::Arc;

use roost_model::document::{Document as _, SiteRecord, SiteRole};
use roost_model::lineage::Relation;
use roost_model::{HubId, PartitionId};
use roost_partition::{BackupCounts, PartitionBackup};

use super::base::{BaseEvents, StagedBase};
use super::replacement::Replacement;
use super::{HubRestore, check_room, plan};
use crate::backup::{BackupPart, HubRecord};
use crate::blocking;
use crate::control::hub_admin::FIRST_ELECTION_TIMEOUT;
use crate::control::hub_admin::HubAdminError::{self, Impossible};
use crate::hub::Hub;
use crate::meta::{MetaCommand, MetaRejection, RestoreCommand, StagedHub};
use crate::recovery::RecoveryError;
use crate::shared::{Cluster, Shared};

/// The hub that a standby would replace.
#[derive(Debug, Clone, Copy)]
pub struct ReplacedHub {
    pub role: SiteRole,
    /// Whether it is known to share an ancestor with the primary, or to be the same hub.
    pub is_related: bool,
    /// Whether it is unrelated and may have devices, so that the primary is no substitute for its data.
    pub has_unrelated_data: bool,
}

/// How the cluster takes a standby.
pub(super) enum Plan {
    NewHub(Box<StagedHub>),
    InPlace(Box<Replacement>),
}

impl HubRestore {
    /// Checks that the cluster can take a standby of the hub, and changes nothing. With `discard`, the standby may
    /// replace a hub of the same name. Returns that hub, if there is one.
    ///
    /// # Errors
    /// [`HubAdminError`], for example if the name is taken, or the hub to replace serves devices.
    pub async fn check_standby(
        cluster: &Cluster,
        hub: &HubRecord,
        discard: bool,
    ) -> Result<Option<ReplacedHub>, HubAdminError> {
        let Plan::InPlace(replacement) = Plan::of(cluster, hub, discard).await? else {
            return Ok(None);
        };
        let (id, role) = (replacement.hub, replacement.role);
        let own = cluster.hub(id).ok_or(MetaRejection::UnknownHub)?;
        let is_related = own
            .lineage()
            .zip(hub.lineage())
            .is_some_and(|(own, source)| {
                !matches!(
                    own.relation_to(&source),
                    Relation::Unrelated | Relation::Unknown
                )
            });
        // A hub that is being replaced has lost its data already.
        let has_unrelated_data = !is_related
            && role != SiteRole::Replacing
            && Box::pin(find_devices(cluster, &own)).await.is_some();
        Ok(Some(ReplacedHub {
            role,
            is_related,
            has_unrelated_data,
        }))
    }

    /// Reserves an id under which a standby's base is written. `hub` must have been read before the base's rows.
    ///
    /// # Errors
    /// As [`HubRestore::check_standby`].
    pub async fn begin_standby(
        cluster: &Cluster,
        hub: &HubRecord,
        discard: bool,
    ) -> Result<HubRestore, HubAdminError> {
        let replaced = Plan::of(cluster, hub, discard).await?.replaced();
        let mut restore = Self::reserve(cluster, hub.at).await?;
        restore.replaced = replaced;
        Ok(restore)
    }

    /// Creates the standby from the written rows, and waits up to ten seconds for its leaders. Returns its id, which
    /// differs from [`HubRestore::hub_id`] if it has replaced a hub.
    ///
    /// # Errors
    /// A partition is not an exact base, or as [`HubRestore::check_standby`]. A hub that was to be replaced then either
    /// is unchanged or has the role [`SiteRole::Replacing`], unless the meta group became unavailable during the commit.
    pub async fn commit_standby(
        self,
        hub: HubRecord,
        site: SiteRecord,
        partitions: Vec<PartitionBackup>,
    ) -> Result<HubId, RecoveryError> {
        Box::pin(self.commit_standby_with_files(hub, site, partitions, |_| Ok(()))).await
    }

    /// Like [`HubRestore::commit_standby`], for a base with files. If a hub is replaced, `move_files` must durably move
    /// the files of [`HubRestore::hub_id`] to the hub that it is given. It may block, and runs while that hub is closed.
    ///
    /// # Errors
    /// As [`HubRestore::commit_standby`].
    pub async fn commit_standby_with_files(
        self,
        mut hub: HubRecord,
        site: SiteRecord,
        partitions: Vec<PartitionBackup>,
        move_files: impl FnOnce(HubId) -> io::Result<()> + Send + 'static,
    ) -> Result<HubId, RecoveryError> {
        let cluster = &self.cluster;
        let shared = cluster.shared();
        site.validate()
            .map_err(|error| Impossible(error.to_string()))?;
        let base = StagedBase {
            shared: shared.clone(),
            staged: self.hub,
            partitions: hub.definition.partitions,
            epoch: site.epoch,
            taken_at: self.source_time,
        };
        let events = if self.event_placement.is_empty() {
            let checked = base.clone();
            let bytes = blocking::run(move || checked.check(&partitions)).await??;
            BaseEvents::Included { bytes }
        } else {
            BaseEvents::Staged(partitions)
        };
        Arc::make_mut(&mut hub.documents).make_standby(&site);
        self.stage_documents(&hub.documents).await?;
        shared.record_usage().await;

        let plan = Plan::of(cluster, &hub, self.replaced.is_some()).await?;
        if plan.replaced() != self.replaced {
            let reason = "the hub that was to be replaced has been deleted or renamed meanwhile";
            return Err(Impossible(reason.to_owned()).into());
        }
        let id = match plan {
            Plan::NewHub(restored) => {
                base.start_groups(self.hub, &restored.placement, 0).await?;
                let commit = RestoreCommand::Commit(self.hub, restored);
                cluster.change_hubs(MetaCommand::Restore(commit)).await?;
                self.hub
            }
            Plan::InPlace(replacement) => {
                Box::pin(replacement.run(&base, events, Box::new(move_files))).await?
            }
        };
        shared.await_leaders(id, FIRST_ELECTION_TIMEOUT).await;
        Ok(id)
    }
}

impl Plan {
    pub(super) async fn of(
        cluster: &Cluster,
        hub: &HubRecord,
        discard: bool,
    ) -> Result<Self, HubAdminError> {
        let shared = cluster.shared();
        let meta = shared.meta_state();
        if meta.cluster == Some(hub.cluster) {
            return Err(Impossible(
                "the primary is in this cluster: run the command against a second cluster"
                    .to_owned(),
            ));
        }
        check_room(shared, 0).map_err(|error| Impossible(error.to_string()))?;
        let name = &hub.definition.settings.configuration.name;
        let Some(id) = meta.hub_to_replace(name, discard).map_err(Impossible)? else {
            return Ok(Self::NewHub(Box::new(plan_new_hub(shared, hub)?)));
        };
        let replacement = Box::new(Replacement::plan(shared, id, hub)?);
        if replacement.role == SiteRole::Primary {
            let own = cluster.hub(id).ok_or(MetaRejection::UnknownHub)?;
            if let Some(finding) = Box::pin(find_devices(cluster, &own)).await {
                return Err(Impossible(format!(
                    "{name} is a primary in this cluster too, and {finding}: if its data may be discarded, stop it \
                     first with `roost standby demote`"
                )));
            }
        }
        Ok(Self::InPlace(replacement))
    }

    fn replaced(&self) -> Option<HubId> {
        match self {
            Self::NewHub(_) => None,
            Self::InPlace(replacement) => Some(replacement.hub),
        }
    }
}

/// Places a new hub that has nothing of what belongs to the primary's site.
fn plan_new_hub(shared: &Shared, source: &HubRecord) -> Result<StagedHub, HubAdminError> {
    let mut hub = source.clone();
    hub.home.clear();
    let meta = shared.meta_state();
    meta.remove_unusable_aliases(&mut hub.definition.settings);
    plan(shared, &hub)
}

/// Returns why the hub may have devices, or `None` if it has none.
async fn find_devices(cluster: &Cluster, hub: &Hub) -> Option<String> {
    let meta = cluster.shared().meta_state();
    let partitions = meta
        .hubs
        .get(&hub.id())
        .map_or(0, |own| own.placement.len());
    for id in (0..partitions as u16).map(PartitionId) {
        match count_devices(hub, id).await {
            Some(0) => {}
            Some(_) => return Some("has devices".to_owned()),
            None => return Some(format!("its partition {id} cannot be read")),
        }
    }
    None
}

/// Reads the counters from the first chunk of a partition's backup, which any up-to-date replica serves.
async fn count_devices(hub: &Hub, id: PartitionId) -> Option<u64> {
    let mut chunks = hub.backup(BackupPart::Rows(id)).await.ok()?;
    let mut partition = PartitionBackup::new(id);
    partition.read_rows(chunks.recv().await?).ok()?;
    let mut counts = BackupCounts::default();
    partition.count(&mut counts);
    Some(counts.devices)
}
