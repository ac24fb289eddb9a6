//! The rules for restoring a hub into the running cluster: reserve an id, stage the documents, commit.
//!
//! An id that is neither reserved nor in use counts as deleted, so every node erases the data stored under it.

use roost_model::limits::MAX_HUB_SETTINGS_BYTES;
use roost_model::{HubId, NodeId};

use super::{MetaState, PlacedHub};
use crate::meta::command::RestoreCommand;
use crate::meta::definition::StagedHub;
use crate::meta::outcome::{MetaOutcome, MetaRejection};
use crate::meta::records::Reservation;

impl MetaState {
    /// Returns the hub id that a restore has reserved.
    pub(crate) fn reserved_for(&self, restore: Reservation) -> Option<HubId> {
        let mut all = self.restores.iter();
        all.find_map(|(hub, other)| (*other == restore).then_some(*hub))
    }

    /// Refuses a restored hub that the cluster cannot take.
    pub(crate) fn check_restored(&self, hub: &StagedHub) -> Result<(), MetaRejection> {
        self.check_new_hub(&hub.definition, &hub.home)?;
        let mut placed = hub.placement.iter().flatten();
        if let Some(unknown) = placed.find(|node| !self.nodes.contains_key(node)) {
            return Err(MetaRejection::UnknownNode(*unknown));
        }
        match hub.definition.settings.budgeted_bytes() {
            ..=MAX_HUB_SETTINGS_BYTES => Ok(()),
            bytes => Err(MetaRejection::SettingsTooLarge(bytes)),
        }
    }

    pub(super) fn change_restore(
        &mut self,
        step: RestoreCommand,
    ) -> Result<MetaOutcome, MetaRejection> {
        match step {
            RestoreCommand::Reserve(restore) => self.reserve(restore)?,
            RestoreCommand::Stage(hub_id, key, document) => {
                self.require_reserved(hub_id)?;
                self.set_document(hub_id, key, Some(document))?;
                return Ok(MetaOutcome::Done);
            }
            // A retried commit is a no-op.
            RestoreCommand::Commit(hub_id, _) if self.hubs.contains_key(&hub_id) => {}
            RestoreCommand::Commit(hub_id, hub) => self.commit_restore(hub_id, *hub)?,
            RestoreCommand::Release(hub_id) => self.release(hub_id),
        }
        Ok(self.next_revision())
    }

    /// Cancels the restores of a node that has restarted or was removed.
    pub(super) fn abandon_restores(&mut self, node: NodeId) {
        let own = self
            .restores
            .iter()
            .filter(|(_, restore)| restore.node == node);
        for hub in Vec::from_iter(own.map(|(hub, _)| *hub)) {
            self.release(hub);
            self.revision += 1;
        }
    }

    fn reserve(&mut self, restore: Reservation) -> Result<(), MetaRejection> {
        let running = self.nodes.get(&restore.node);
        if running.is_none_or(|node| node.start.incarnation != restore.incarnation) {
            return Err(MetaRejection::RestoreAbandoned);
        }
        if self.reserved_for(restore).is_none() {
            self.last_hub = self.next_hub_id()?;
            self.restores.insert(self.last_hub, restore);
        }
        Ok(())
    }

    fn commit_restore(&mut self, hub_id: HubId, hub: StagedHub) -> Result<(), MetaRejection> {
        self.require_reserved(hub_id)?;
        self.check_restored(&hub)?;
        self.restores.remove(&hub_id);
        self.set_home(hub_id, hub.home);
        self.certificates
            .extend(hub.certificate.map(|own| (hub_id, own)));
        self.routing
            .extend(hub.routing.map(|routing| (hub_id, routing)));
        let record = PlacedHub {
            replication: hub.definition.replication,
            placement: hub.placement,
            // Leave no initial members: the Raft groups already exist, so no node may initialize an empty one.
            initial: Vec::new(),
            settings: hub.definition.settings,
        };
        self.hubs.insert(hub_id, record);
        Ok(())
    }

    fn release(&mut self, hub: HubId) {
        if self.restores.remove(&hub).is_some() {
            self.documents.remove(&hub);
        }
    }

    fn require_reserved(&self, hub: HubId) -> Result<(), MetaRejection> {
        let reserved = self.restores.get(&hub);
        reserved.map(drop).ok_or(MetaRejection::RestoreAbandoned)
    }
}

#[cfg(test)]
mod tests {
    use roost_model::{Incarnation, Timestamp};

    use super::*;
    use crate::meta::MetaCommand;
    use crate::meta::samples::{new_hub, with_hubs};
    use crate::meta::start::Start;

    const RESERVED: HubId = HubId(1);

    fn reserved() -> MetaState {
        let mut state = with_hubs(&[1]);
        let restore = Reservation {
            node: NodeId(2),
            incarnation: Incarnation(0),
            token: 7,
        };
        for _ in 0..2 {
            state
                .change_restore(RestoreCommand::Reserve(restore))
                .unwrap();
        }
        assert_eq!(state.reserved_for(restore), Some(RESERVED));
        assert_eq!(state.last_hub, RESERVED);
        assert!(!state.is_deleted(RESERVED));
        state
    }

    fn commit(name: &str) -> RestoreCommand {
        let hub = StagedHub {
            definition: *new_hub(name, 1),
            certificate: None,
            routing: None,
            home: Default::default(),
            placement: vec![[1, 2, 3].map(NodeId).into()],
        };
        RestoreCommand::Commit(RESERVED, Box::new(hub))
    }

    #[test]
    fn a_restore_commits_only_under_an_unused_name_and_a_later_release_is_a_no_op() {
        let mut state = reserved();
        state
            .try_apply(MetaCommand::CreateHub(new_hub("later", 1)))
            .unwrap();
        let taken = MetaRejection::NameTaken("later".to_owned());
        assert_eq!(state.change_restore(commit("later")), Err(taken));
        for step in [commit("b"), commit("b"), RestoreCommand::Release(RESERVED)] {
            state.change_restore(step).unwrap();
        }
        assert_eq!(state.hub_named("b"), Some(RESERVED));
        assert_eq!(state.last_hub, HubId(2));
    }

    #[test]
    fn a_node_restart_aborts_its_restore_and_marks_the_rows_for_erasure() {
        let mut state = reserved();
        let start = Start {
            incarnation: Incarnation(1),
            ..Start::default()
        };
        let revision = state.revision;
        let node = NodeId(2);
        let address = String::new();
        let at = Timestamp(1);
        state
            .try_apply(MetaCommand::Announce {
                node,
                start,
                address,
                at,
            })
            .unwrap();
        assert!(state.is_deleted(RESERVED) && state.revision > revision);
        let late = state.change_restore(commit("b"));
        assert_eq!(late, Err(MetaRejection::RestoreAbandoned));
    }
}
