//! The rules for copying the primary's settings to a standby.

use std::collections::BTreeSet;
use std::sync::Arc;

use roost_model::document::SiteRole;
use roost_model::limits::MAX_ALIASES;
use roost_model::{HubId, HubName};

use super::{SITE_LOCAL_KINDS, copied_part, is_site_local};
use crate::meta::outcome::{MetaOutcome, MetaRejection};
use crate::meta::settings::HubSettings;
use crate::meta::site_change::{CopiedItem, CopyStep};
use crate::meta::state::MetaState;

impl MetaState {
    /// Returns the changes that make a hub equal to `source`, which lists all parts of the primary's record.
    pub(crate) fn differences(&self, hub: HubId, mut source: Vec<CopiedItem>) -> Vec<CopiedItem> {
        let kept = BTreeSet::from_iter(source.iter().filter_map(|item| match item {
            CopiedItem::Document(key, _) => Some(key.clone()),
            _ => None,
        }));
        let own = self.documents.get(&hub).into_iter();
        let deleted = own
            .flat_map(|documents| documents.iter())
            .filter(|(key, _)| !kept.contains(*key));
        source.extend(deleted.map(|(key, _)| CopiedItem::Document(key.clone(), None)));
        source.retain(|item| self.is_changed_by(hub, item));
        source
    }

    /// Applies a step, unless the role or the epoch has changed or a newer copy has begun. A repeated step is a no-op.
    pub(super) fn apply_copy_step(
        &mut self,
        hub: HubId,
        step: CopyStep,
    ) -> Result<MetaOutcome, MetaRejection> {
        let mut site = self.site(hub);
        if site.role != SiteRole::Standby
            || site.epoch != step.epoch
            || site.copying_revision > step.revision
        {
            return Err(MetaRejection::PreconditionFailed);
        }
        site.copying_revision = step.revision;
        if step.is_last {
            site.copied_revision = step.revision;
        }
        self.store_site(hub, &site)?;
        let mut is_changed = false;
        for item in step.items {
            if self.is_changed_by(hub, &item) {
                self.store_copied(hub, item)?;
                is_changed = true;
            }
        }
        let settings = self.settings_mut(hub)?;
        settings.revision = (settings.revision + u64::from(is_changed)).max(step.settings_revision);
        Ok(MetaOutcome::Done)
    }

    fn is_changed_by(&self, hub: HubId, item: &CopiedItem) -> bool {
        match item {
            CopiedItem::Settings(source) => self
                .hubs
                .get(&hub)
                .is_some_and(|own| self.localize(hub, &own.settings, source) != own.settings),
            CopiedItem::Routing(routing) => self.routing.get(&hub) != routing.as_ref(),
            CopiedItem::Certificate(certificate) => {
                self.certificates.get(&hub) != certificate.as_ref()
            }
            CopiedItem::Document(key, document) => {
                !SITE_LOCAL_KINDS.contains(&key.kind)
                    && self.document(hub, key) != document.as_ref()
            }
        }
    }

    /// Stores an item regardless of budgets and ceilings: a standby that refused it could not take over.
    fn store_copied(&mut self, hub: HubId, item: CopiedItem) -> Result<(), MetaRejection> {
        match item {
            CopiedItem::Settings(source) => {
                let own = self.hubs.get(&hub).ok_or(MetaRejection::UnknownHub)?;
                let settings = self.localize(hub, &own.settings, &source);
                *self.settings_mut(hub)? = settings;
            }
            CopiedItem::Routing(Some(routing)) => drop(self.routing.insert(hub, routing)),
            CopiedItem::Routing(None) => drop(self.routing.remove(&hub)),
            CopiedItem::Certificate(certificate) => drop(self.set_certificate(hub, certificate)?),
            CopiedItem::Document(key, Some(document)) => {
                Arc::make_mut(self.documents.entry(hub).or_default()).insert(key, document);
            }
            CopiedItem::Document(key, None) => self.set_document(hub, key, None)?,
        }
        Ok(())
    }

    /// Returns the primary's settings with this site's name, revision and site-local aliases, and without the aliases
    /// that another hub of this cluster has.
    pub(super) fn localize(
        &self,
        hub: HubId,
        own: &HubSettings,
        source: &HubSettings,
    ) -> HubSettings {
        let name = &own.configuration.name;
        let own_aliases = own.configuration.aliases.iter();
        let local = Vec::from_iter(own_aliases.filter(|alias| is_site_local(alias)).cloned());
        let is_free = |alias: &HubName| {
            let holder = self.hub_named(alias.as_str());
            alias != name && holder.is_none_or(|holder| holder == hub)
        };
        let mut configuration = copied_part(&source.configuration);
        configuration.name = name.clone();
        let aliases = &mut configuration.aliases;
        aliases.retain(is_free);
        aliases.truncate(MAX_ALIASES.saturating_sub(local.len()));
        aliases.extend(local);
        HubSettings {
            configuration,
            revision: own.revision,
            ..source.clone()
        }
    }
}
