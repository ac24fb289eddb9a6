//! The rules for creating a standby: as a new hub, or in place of the hub that has its name.
//!
//! The new copy is staged under a reserved hub id, as in a restore. That reservation also fences a replacement: only
//! one runs at a time, and it ends when its node restarts.

use std::collections::BTreeSet;
use std::sync::Arc;

use roost_model::document::{Ceilings, DeletedHubs, DocumentKey, SiteRecord, SiteRole};
use roost_model::limits::MAX_HUB_SETTINGS_BYTES;
use roost_model::{HubId, HubName, NodeId};

use super::{SITE_LOCAL_KINDS, is_site_local};
use crate::meta::definition::{HubDefinition, StagedHub};
use crate::meta::documents::Documents;
use crate::meta::outcome::{MetaOutcome, MetaRejection};
use crate::meta::settings::HubSettings;
use crate::meta::state::{MetaState, PlacedHub};

impl MetaState {
    /// Returns the hub that a standby of `name` would replace, or `None` if it would be a new hub. The caller must
    /// check that a replaced primary has no device.
    pub(crate) fn hub_to_replace(
        &self,
        name: &HubName,
        discard: bool,
    ) -> Result<Option<HubId>, String> {
        let Some(hub) = self.hub_named(name.as_str()) else {
            if is_site_local(name) {
                return Err(format!(
                    "the hub's name {name} is an address, which clients of this cluster's other hubs may dial: \
                     rename the hub, or form this cluster with a first hub of that name and use --discard"
                ));
            }
            return Ok(None);
        };
        let holder = self.hub_label(hub);
        let role = self.site_role(hub);
        if !name.matches(&holder) {
            return Err(format!(
                "{name} is an alias of the hub {holder} in this cluster: remove it with `roost hub alias remove {name}`"
            ));
        }
        if matches!(role, SiteRole::Promoting { .. }) {
            return Err(format!(
                "{name} is failing over to this site: wait for that, or stop it with `roost standby demote`"
            ));
        }
        if !discard && role == SiteRole::Replacing {
            return Err(format!(
                "this cluster has an unfinished copy of {name}: add --discard to continue it"
            ));
        }
        if !discard {
            return Err(format!(
                "this cluster already has a hub {name}, whose role is {}: save what you need of it with `roost \
                 backup`, and add --discard to replace its data",
                role.name()
            ));
        }
        if self.move_of(hub).is_some() {
            return Err(format!(
                "{name} is moving to other nodes of this cluster: wait for the move, or abort it"
            ));
        }
        Ok(Some(hub))
    }

    /// Removes the aliases of a primary that a new hub of this cluster cannot have.
    pub(crate) fn remove_unusable_aliases(&self, source: &mut HubSettings) {
        let is_usable =
            |alias: &HubName| !is_site_local(alias) && self.hub_named(alias.as_str()).is_none();
        source.configuration.aliases.retain(is_usable);
    }

    /// Places a copy of `source` that replaces `hub`. The replicas stay where they are if their number is the same.
    pub(crate) fn replacement_placement(
        &self,
        hub: HubId,
        source: &HubDefinition,
    ) -> Result<Vec<Vec<NodeId>>, MetaRejection> {
        let own = self.check_replacement(hub, source)?;
        let count = usize::from(source.partitions);
        if count == own.placement.len() {
            return Ok(own.placement.clone());
        }
        let anywhere = BTreeSet::new();
        let home = self.homes.get(&hub).unwrap_or(&anywhere);
        let unplaced = vec![Vec::new(); count];
        let load = self.load_without(Some(hub));
        Ok(load.plan(&unplaced, home, own.replication, 1))
    }

    /// Returns whether the copy under the id `staged` is replacing `hub`.
    pub(crate) fn is_replacing(&self, hub: HubId, staged: HubId) -> bool {
        self.site_role(hub) == SiteRole::Replacing && self.restores.contains_key(&staged)
    }

    /// Gives a hub the role [`SiteRole::Replacing`] if it has `role`. A repeated command is a no-op.
    pub(super) fn begin_replacement(
        &mut self,
        hub: HubId,
        staged: HubId,
        role: SiteRole,
    ) -> Result<MetaOutcome, MetaRejection> {
        if !self.restores.contains_key(&staged) {
            return Err(MetaRejection::RestoreAbandoned);
        }
        let site = self.site(hub);
        let is_allowed = match site.role {
            // Any other reservation may be that of an earlier attempt, which is still writing to the hub's groups.
            SiteRole::Replacing => self.restores.len() == 1,
            current => current == role,
        };
        if !is_allowed {
            return Err(MetaRejection::PreconditionFailed);
        }
        self.store_site(hub, &site.in_epoch(site.epoch, SiteRole::Replacing))?;
        Ok(self.next_revision())
    }

    /// Gives a hub the settings of `copy` and the documents of `staged`, whose site record makes it a standby. The hub
    /// keeps its replication, home, floating IPs, site-local aliases and ceilings. A repeated command is a no-op.
    pub(super) fn commit_replacement(
        &mut self,
        hub: HubId,
        staged: HubId,
        copy: StagedHub,
    ) -> Result<MetaOutcome, MetaRejection> {
        let is_replacing = self.site_role(hub) == SiteRole::Replacing;
        match (is_replacing, self.restores.contains_key(&staged)) {
            (false, false) => return Ok(MetaOutcome::Revised(self.revision)),
            (true, false) => return Err(MetaRejection::RestoreAbandoned),
            (true, true) if self.site_role(staged) == SiteRole::Standby => {}
            (_, true) => return Err(MetaRejection::PreconditionFailed),
        }
        let mut placed = copy.placement.iter().flatten();
        if let Some(unknown) = placed.find(|node| !self.nodes.contains_key(node)) {
            return Err(MetaRejection::UnknownNode(*unknown));
        }
        let own = self.check_replacement(hub, &copy.definition)?;
        let mut settings = self.localize(hub, &own.settings, &copy.definition.settings);
        settings.revision = (own.settings.revision + 1).max(copy.definition.settings.revision);
        let record = PlacedHub {
            replication: own.replication,
            placement: copy.placement,
            // Leave no initial members: the Raft groups already exist, so no node may initialize an empty one.
            initial: Vec::new(),
            settings,
        };
        self.hubs.insert(hub, record);
        self.first_events.remove(&hub);
        self.moving.take_if(|moving| moving.hub == hub);
        self.routing.remove(&hub);
        self.routing
            .extend(copy.routing.map(|routing| (hub, routing)));
        self.take_staged_documents(hub, staged);
        self.restores.remove(&staged);
        self.set_certificate(hub, copy.certificate)
    }

    /// Checks that the cluster has room for `source` in place of `hub`, and returns that hub.
    fn check_replacement(
        &self,
        hub: HubId,
        source: &HubDefinition,
    ) -> Result<&PlacedHub, MetaRejection> {
        let own = self.hubs.get(&hub).ok_or(MetaRejection::UnknownHub)?;
        let others = self.total_partitions() - own.placement.len();
        Self::check_capacity(self.hubs.len(), others + usize::from(source.partitions))?;
        match source.settings.budgeted_bytes() {
            ..=MAX_HUB_SETTINGS_BYTES => Ok(own),
            bytes => Err(MetaRejection::SettingsTooLarge(bytes)),
        }
    }

    fn take_staged_documents(&mut self, hub: HubId, staged: HubId) {
        let mut documents = self.documents.remove(&staged).unwrap_or_default();
        for key in [
            DocumentKey::of::<Ceilings>(""),
            DocumentKey::of::<DeletedHubs>(""),
        ] {
            if let Some(kept) = self.document(hub, &key).cloned() {
                Arc::make_mut(&mut documents).insert(key, kept);
            }
        }
        self.documents.insert(hub, documents);
    }
}

impl Documents {
    /// Replaces a primary's site-local documents with the record of its standby.
    pub(crate) fn make_standby(&mut self, site: &SiteRecord) {
        for kind in SITE_LOCAL_KINDS {
            self.remove_kind(kind);
        }
        self.set(site);
    }
}

#[cfg(test)]
mod tests {
    use roost_model::document::PeerSite;
    use roost_model::{Incarnation, Timestamp, codec};

    use super::*;
    use crate::ids::FIRST_HUB;
    use crate::meta::MetaError;
    use crate::meta::samples::{new_hub, nodes, put_document, set_role, with_hubs};
    use crate::meta::{MetaCommand, Reservation, RestoreCommand, SiteChange};

    const NAME: &str = "hub0.local";

    fn names(names: &[&str]) -> Vec<HubName> {
        Vec::from_iter(names.iter().map(|name| HubName::parse(name).unwrap()))
    }

    fn set_aliases(state: &mut MetaState, hub: HubId, aliases: &[&str]) {
        state.settings_mut(hub).unwrap().configuration.aliases = names(aliases);
    }

    fn restore_step(state: &mut MetaState, step: RestoreCommand) {
        state.try_apply(MetaCommand::Restore(step)).unwrap();
    }

    /// Reserves an id, and stages the record of a standby under it.
    fn stage(state: &mut MetaState) -> HubId {
        let reservation = Reservation {
            node: NodeId(1),
            incarnation: Incarnation(0),
            token: state.revision,
        };
        restore_step(state, RestoreCommand::Reserve(reservation));
        let staged = state.last_hub;
        let mut site = SiteRecord::default().in_epoch(5, SiteRole::Standby);
        site.peer = Some(PeerSite::default());
        let mut documents = Documents::default();
        documents.make_standby(&site);
        for (key, document) in documents.iter() {
            let step = RestoreCommand::Stage(staged, key.clone(), document.clone());
            restore_step(state, step);
        }
        staged
    }

    fn begin(state: &mut MetaState, staged: HubId, role: SiteRole) -> Result<(), MetaRejection> {
        let change = SiteChange::BeginReplacement { staged, role };
        state.change_site(FIRST_HUB, change).map(drop)
    }

    fn commit(
        state: &mut MetaState,
        staged: HubId,
        source: &HubDefinition,
    ) -> Result<(), MetaRejection> {
        let copy = Box::new(StagedHub {
            definition: source.clone(),
            certificate: None,
            routing: None,
            home: BTreeSet::new(),
            placement: state.replacement_placement(FIRST_HUB, source)?,
        });
        let change = SiteChange::CommitReplacement { staged, copy };
        state.change_site(FIRST_HUB, change).map(drop)
    }

    #[test]
    fn only_a_hub_of_the_same_name_is_replaced_and_only_on_request() {
        let mut state = with_hubs(&[1, 1]);
        set_aliases(&mut state, FIRST_HUB, &["alias.local"]);
        let promoting = SiteRole::Promoting { is_forced: false };
        set_role(&mut state, HubId(1), 1, promoting);
        let target = |name, discard| state.hub_to_replace(&HubName::parse(name).unwrap(), discard);
        assert_eq!(target("new.local", false), Ok(None));
        assert_eq!(target("new.local", true), Ok(None));
        assert_eq!(target(NAME, true), Ok(Some(FIRST_HUB)));
        for (name, discard, remedy) in [
            (NAME, false, "add --discard"),
            ("alias.local", true, "roost hub alias remove"),
            ("hub1.local", true, "roost standby demote"),
            ("localhost", true, "rename the hub"),
        ] {
            let refusal = target(name, discard).unwrap_err();
            assert!(refusal.contains(remedy), "{refusal}");
        }
    }

    #[test]
    fn a_new_hub_gets_neither_site_local_aliases_nor_those_of_other_hubs() {
        let mut source = new_hub("new.local", 1).settings;
        source.configuration.aliases = names(&["localhost", "10.0.0.1", NAME, "free.local"]);
        with_hubs(&[1]).remove_unusable_aliases(&mut source);
        assert_eq!(source.configuration.aliases, names(&["free.local"]));
    }

    #[test]
    fn a_replaced_hub_keeps_its_id_and_what_belongs_to_its_site() {
        let mut state = with_hubs(&[2]);
        state.homes.insert(FIRST_HUB, nodes(&[1, 2, 3]));
        set_aliases(&mut state, FIRST_HUB, &["old.local", "10.0.0.1"]);
        for id in ["", "old"] {
            let put = put_document(FIRST_HUB, id, Some(1), None);
            state.try_apply(put).unwrap();
        }
        let revision = state.hubs[&FIRST_HUB].settings.revision;
        let mut source = *new_hub(NAME, 5);
        source.replication = 1;
        source.settings.configuration.aliases = names(&["new.local", "10.9.0.1"]);

        let staged = stage(&mut state);
        begin(&mut state, staged, SiteRole::Primary).unwrap();
        for _ in 0..2 {
            commit(&mut state, staged, &source).unwrap();
        }

        let hub = &state.hubs[&FIRST_HUB];
        assert_eq!(hub.settings.policies, source.settings.policies);
        assert_eq!(hub.settings.revision, revision + 1);
        let aliases = &hub.settings.configuration.aliases;
        assert_eq!(*aliases, names(&["new.local", "10.0.0.1"]));
        assert!(hub.initial.is_empty() && hub.placement.iter().all(|nodes| nodes.len() == 3));
        assert_eq!(state.placements().count(), 5);
        assert_eq!(state.homes[&FIRST_HUB], nodes(&[1, 2, 3]));
        let has_document = |id| {
            let key = DocumentKey::of::<Ceilings>(id);
            state.document(FIRST_HUB, &key).is_some()
        };
        assert!(has_document("") && !has_document("old"));
        let site = state.site(FIRST_HUB);
        assert_eq!((site.role, site.epoch), (SiteRole::Standby, 5));
        assert!(state.is_deleted(staged) && !state.documents.contains_key(&staged));
    }

    #[test]
    fn a_hub_whose_role_has_changed_since_the_check_is_not_replaced() {
        let mut state = with_hubs(&[1]);
        let staged = stage(&mut state);
        let before = state.clone();
        let refused = Err(MetaRejection::PreconditionFailed);
        assert_eq!(begin(&mut state, staged, SiteRole::Standby), refused);
        assert_eq!(commit(&mut state, staged, &new_hub(NAME, 1)), refused);
        assert!(state == before);
    }

    #[test]
    fn another_attempt_begins_only_after_the_first_is_abandoned() {
        let mut state = with_hubs(&[1]);
        let source = new_hub(NAME, 1);
        let first = stage(&mut state);
        let second = stage(&mut state);
        begin(&mut state, first, SiteRole::Primary).unwrap();
        let concurrent = begin(&mut state, second, SiteRole::Primary);
        assert_eq!(concurrent, Err(MetaRejection::PreconditionFailed));

        restore_step(&mut state, RestoreCommand::Release(first));
        assert!(!state.is_replacing(FIRST_HUB, first));
        begin(&mut state, second, SiteRole::Replacing).unwrap();
        let late = commit(&mut state, first, &source);
        assert_eq!(late, Err(MetaRejection::RestoreAbandoned));
        commit(&mut state, second, &source).unwrap();
    }

    #[test]
    fn a_hub_that_is_being_replaced_has_no_groups_and_takes_no_other_role() {
        let mut state = with_hubs(&[2, 1]);
        let staged = stage(&mut state);
        begin(&mut state, staged, SiteRole::Primary).unwrap();
        assert!(state.placements().all(|(hub, ..)| hub == HubId(1)));
        assert_eq!(state.total_partitions(), 3);

        let expected = Box::new(state.site(FIRST_HUB));
        let next = Box::new(expected.in_epoch(1, SiteRole::Demoted));
        let at = Timestamp(1);
        let demotion = MetaCommand::Site(FIRST_HUB, SiteChange::Replace { expected, next, at });
        let refusal = MetaError::NotPrimary(SiteRole::Replacing).into_wire();
        assert_eq!(state.apply(demotion), MetaOutcome::Rejected(refusal));
    }

    #[test]
    fn the_start_of_a_replacement_keeps_its_bytes() {
        let change = SiteChange::BeginReplacement {
            staged: HubId(9),
            role: SiteRole::Demoted,
        };
        let entry = MetaCommand::Site(HubId(7), change);
        assert_eq!(codec::encode(10, &entry), [10, 19, 7, 2, 9, 3]);
    }
}
