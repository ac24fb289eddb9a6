//! The rules for a hub that has two sites: this site's record, and the settings that only the primary may change.

mod copying;
mod creation;

use std::net::IpAddr;
use std::sync::Arc;

use roost_model::document::{
    DeletedHubs, Document as _, DocumentKey, DocumentKind, RestoreGrace, SiteRecord, SiteRole,
    StoredDocument,
};
use roost_model::{ETag, HubConfiguration, HubId, HubName, Level, Timestamp, codec};
use roost_partition::{SiteMode, raise_counter};

use super::MetaState;
use crate::meta::command::MetaCommand;
use crate::meta::error::MetaError;
use crate::meta::outcome::{MetaOutcome, MetaRejection};
use crate::meta::settings::HubCertificate;
use crate::meta::site_change::SiteChange;

/// The kinds of documents that belong to one site. A standby may change them, and never copies them.
const SITE_LOCAL_KINDS: [DocumentKind; 3] = [
    DocumentKind::SiteRecord,
    DocumentKind::Ceilings,
    DocumentKind::DeletedHubs,
];

impl MetaState {
    /// Returns a hub's site record. A record that cannot be read counts as demoted, so that the site does not serve.
    pub fn site(&self, hub: HubId) -> SiteRecord {
        match self.stored_site(hub).map(StoredDocument::read) {
            None => SiteRecord::default(),
            Some(Ok(site)) => site,
            Some(Err(_)) => SiteRecord::default().in_epoch(0, SiteRole::Demoted),
        }
    }

    /// Returns the role in [`MetaState::site`], without allocating.
    pub fn site_role(&self, hub: HubId) -> SiteRole {
        let Some(stored) = self.stored_site(hub) else {
            return SiteRole::Primary;
        };
        // The record begins with the epoch and the role.
        codec::decode_prefix::<(u64, SiteRole)>(SiteRecord::VERSION, &stored.bytes)
            .map_or(SiteRole::Demoted, |((_, role), _)| role)
    }

    /// Returns the cause for which the leader has rejected a change of `hub`.
    pub fn decode_rejection(&self, hub: HubId, rejection: MetaRejection) -> MetaError {
        MetaError::from_wire(rejection, self.is_formed().then(|| self.site_role(hub)))
    }

    /// Returns the hubs that have or had another site.
    pub(crate) fn hubs_with_site_record(&self) -> impl Iterator<Item = HubId> {
        let hubs = self.hubs.keys().copied();
        hubs.filter(|hub| self.stored_site(*hub).is_some())
    }

    /// Returns a counter that rises with every change of what a backup copies from the hub's record.
    pub(crate) fn record_revision(&self, hub: HubId) -> Option<u64> {
        Some(self.revision + self.hubs.get(&hub)?.settings.revision)
    }

    /// Returns a counter that rises with every change of what a standby copies, and with no change of another hub. It
    /// is never zero, which a standby stores before its first copy.
    pub(crate) fn standby_revision(&self, hub: HubId) -> Option<u64> {
        Some(self.hubs.get(&hub)?.settings.revision + 1)
    }

    /// Sets a hub's certificate. If the hub has another site, a change raises [`MetaState::standby_revision`].
    pub(super) fn change_certificate(
        &mut self,
        hub: HubId,
        certificate: Option<HubCertificate>,
    ) -> Result<MetaOutcome, MetaRejection> {
        if self.site(hub).peer.is_some() && self.certificates.get(&hub) != certificate.as_ref() {
            self.settings_mut(hub)?.revision += 1;
        }
        self.set_certificate(hub, certificate)
    }

    /// Reconciles a hub's role with its rescued partitions, whose survivors may be behind or ahead of the meta group's.
    /// A site that can neither serve nor finish what it has begun is demoted, so that only an operator promotes it.
    pub(crate) fn rescue_site(
        &mut self,
        hub: HubId,
        modes: &[SiteMode],
    ) -> Result<(), MetaRejection> {
        let site = self.site(hub);
        let epoch = modes.iter().map(SiteMode::epoch).fold(site.epoch, u64::max);
        let accepts_writes =
            |mode: &SiteMode| matches!(mode, SiteMode::Active { .. } | SiteMode::Promoting { .. });
        let keeps_role = match site.role {
            SiteRole::Primary => modes.iter().all(accepts_writes),
            SiteRole::Promoting { is_forced } => is_forced && epoch == site.epoch,
            SiteRole::Replacing => true,
            SiteRole::Standby | SiteRole::Demoted => false,
        };
        let role = if keeps_role {
            site.role
        } else {
            SiteRole::Demoted
        };
        self.store_site(hub, &site.in_epoch(epoch, role))
    }

    /// Refuses a change of what a standby copies, unless this site is the primary.
    pub(super) fn check_site_allows(&self, command: &MetaCommand) -> Result<(), MetaError> {
        let hub = match command {
            // In any other role, the nodes would open what is left of the hub's replicas.
            MetaCommand::Site(hub, SiteChange::Replace { expected, next, .. })
                if expected.role == SiteRole::Replacing
                    && next.role != SiteRole::Replacing
                    && self.hubs.contains_key(hub)
                    && self.site(*hub) == **expected =>
            {
                return Err(MetaError::NotPrimary(expected.role));
            }
            MetaCommand::Configure {
                hub, configuration, ..
            } => return self.check_site_allows_configuration(*hub, configuration),
            MetaCommand::Document { key, .. } if SITE_LOCAL_KINDS.contains(&key.kind) => {
                return Ok(());
            }
            MetaCommand::CreateConsumerGroup { hub, .. }
            | MetaCommand::DeleteConsumerGroup { hub, .. }
            | MetaCommand::Access { hub, .. }
            | MetaCommand::Document { hub, .. }
            | MetaCommand::SetCertificate(hub, _)
            | MetaCommand::SetRouting(hub, _) => *hub,
            MetaCommand::Form { .. }
            | MetaCommand::Announce { .. }
            | MetaCommand::Join { .. }
            | MetaCommand::Remove { .. }
            | MetaCommand::Raise { .. }
            | MetaCommand::CreateHub(_)
            | MetaCommand::DeleteHub(_)
            | MetaCommand::SetClusterKey(_)
            | MetaCommand::Placement(_)
            | MetaCommand::Address(..)
            | MetaCommand::Restore(_)
            | MetaCommand::Site(..)
            | MetaCommand::Topology(_) => return Ok(()),
        };
        match self.site_role(hub) {
            SiteRole::Primary => Ok(()),
            role => Err(MetaError::NotPrimary(role)),
        }
    }

    pub(super) fn change_site(
        &mut self,
        hub: HubId,
        change: SiteChange,
    ) -> Result<MetaOutcome, MetaRejection> {
        self.settings_mut(hub)?;
        match change {
            SiteChange::Replace { expected, next, at } => {
                self.replace_site(hub, &expected, &next, at)
            }
            SiteChange::Copy(step) => self.apply_copy_step(hub, step),
            SiteChange::BeginReplacement { staged, role } => {
                self.begin_replacement(hub, staged, role)
            }
            SiteChange::CommitReplacement { staged, copy } => {
                self.commit_replacement(hub, staged, *copy)
            }
        }
    }

    fn check_site_allows_configuration(
        &self,
        hub: HubId,
        after: &HubConfiguration,
    ) -> Result<(), MetaError> {
        let Some(record) = self.hubs.get(&hub) else {
            return Ok(());
        };
        let before = &record.settings.configuration;
        let site = self.site(hub);
        if site.role != SiteRole::Primary && copied_part(before) != copied_part(after) {
            return Err(MetaError::NotPrimary(site.role));
        }
        if site.peer.is_some() && before.name != after.name {
            return Err(MetaError::HasPeerSite);
        }
        Ok(())
    }

    /// Returns the revision of the meta state. That of the hub's settings changes only in a forced promotion, because
    /// leaders then revalidate all sessions.
    fn replace_site(
        &mut self,
        hub: HubId,
        expected: &SiteRecord,
        next: &SiteRecord,
        at: Timestamp,
    ) -> Result<MetaOutcome, MetaRejection> {
        if self.site(hub) != *expected {
            return Err(MetaRejection::PreconditionFailed);
        }
        self.store_site(hub, next)?;
        let forced = SiteRole::Promoting { is_forced: true };
        if next.role == forced && next.epoch != expected.epoch {
            self.fork_lineage(hub, next.epoch);
            self.raise_etags(hub, at)?;
        }
        // Like a restore, a forced promotion loses the newest records of staged blocks. The grace period marks them as
        // incomplete for all earlier files, so it starts only when the last entry has been replayed.
        if expected.role == forced && next.role == SiteRole::Primary {
            let grace = RestoreGrace::starting_at(at);
            Arc::make_mut(self.documents.entry(hub).or_default()).set_grace(Some(grace));
        }
        Ok(self.next_revision())
    }

    /// Gives the hub a new id as a restore does, because its history diverges from the other site's.
    fn fork_lineage(&mut self, hub: HubId, epoch: u64) {
        let Some((parent, mut id)) = self.hub_lineage(hub).zip(self.hub_id(hub)) else {
            return;
        };
        // The hub was created at this site, or forced here before. No two forced promotions have the same epoch.
        if parent.ids().any(|known| known == id) {
            id.cluster = id.cluster.wrapping_add(u128::from(epoch));
        }
        Arc::make_mut(self.documents.entry(hub).or_default()).set(&parent.child(id));
    }

    /// Makes the sources of the settings' entity tags jump past those that the former primary has given to lost changes.
    fn raise_etags(&mut self, hub: HubId, at: Timestamp) -> Result<(), MetaRejection> {
        if self.level >= Level::V0_6 {
            let settings = self.settings_mut(hub)?;
            settings.revision = raise_counter(settings.revision, at);
            let routing = Arc::make_mut(self.routing.entry(hub).or_default());
            routing.etag = ETag(raise_counter(routing.etag.0, at));
        }
        Ok(())
    }

    /// Records a hub that is about to be deleted, in every hub that may have a link to it. Deleting a standby does not
    /// count, nor does deleting a trial restore at the linking hub's standby: the hub still exists at the other site.
    pub(super) fn record_deletion(&mut self, hub: HubId) {
        let Some(record) = self.hubs.get(&hub).filter(|_| self.level >= Level::V0_6) else {
            return;
        };
        let policies = record.settings.policies.values();
        let keys =
            Vec::from_iter(policies.flat_map(|policy| policy.keys().map(|key| key.fingerprint())));
        let was_created_here = !record.initial.is_empty();
        let provisioning = DocumentKey {
            kind: DocumentKind::ProvisioningSettings,
            id: String::new(),
        };
        for linking in self.hubs.keys().copied() {
            if self.document(linking, &provisioning).is_none() {
                continue;
            }
            let is_deleted = self.site_role(hub).is_primary()
                && (was_created_here || self.site_role(linking).is_primary());
            let stored = self.document(linking, &DocumentKey::of::<DeletedHubs>(""));
            let mut deleted = stored
                .and_then(|stored| stored.read::<DeletedHubs>().ok())
                .unwrap_or_default();
            for name in record.settings.hosts() {
                deleted.set(name, &keys, is_deleted);
            }
            Arc::make_mut(self.documents.entry(linking).or_default()).set(&deleted);
        }
    }

    fn stored_site(&self, hub: HubId) -> Option<&StoredDocument> {
        self.document(hub, &DocumentKey::of::<SiteRecord>(""))
    }

    fn store_site(&mut self, hub: HubId, site: &SiteRecord) -> Result<(), MetaRejection> {
        let document = (*site != SiteRecord::default()).then(|| StoredDocument {
            etag: ETag::default(),
            bytes: site.encode_stored().into(),
        });
        self.set_document(hub, DocumentKey::of::<SiteRecord>(""), document)
    }
}

/// Returns whether an alias names a machine of one site.
fn is_site_local(alias: &HubName) -> bool {
    alias.as_str() == "localhost" || alias.as_str().parse::<IpAddr>().is_ok()
}

/// Returns a configuration without its site-local aliases.
fn copied_part(configuration: &HubConfiguration) -> HubConfiguration {
    let mut copied = configuration.clone();
    copied.aliases.retain(|alias| !is_site_local(alias));
    copied
}

#[cfg(test)]
mod tests;
