//! The identity and ancestry of hubs. A hub that was created empty stores none: its id says everything.

use std::sync::Arc;

use roost_model::HubId;
use roost_model::lineage::{GlobalHubId, HubLineage};

use super::MetaState;

impl MetaState {
    /// Returns a hub's id and ancestry, at any level. Returns `None` if the hub does not exist.
    pub fn hub_lineage(&self, hub: HubId) -> Option<HubLineage> {
        let record = self.hubs.get(&hub)?;
        let id = self.hub_id(hub)?;
        let stored = self.documents.get(&hub).and_then(|all| all.lineage());
        Some(match stored {
            Some(lineage) => lineage,
            // Every release leaves a restored or rescued hub without initial members.
            None if record.initial.is_empty() => HubLineage::with_unknown_parent(id),
            None => HubLineage::root(id),
        })
    }

    /// Returns the id of a hub, which may still be reserved. Returns `None` before the cluster is formed.
    pub(crate) fn hub_id(&self, hub: HubId) -> Option<GlobalHubId> {
        self.cluster.map(|cluster| GlobalHubId { cluster, hub })
    }

    /// Stores the lineage of every hub, so that it outlasts the cluster's id.
    pub(crate) fn store_lineages(&mut self) {
        for hub in Vec::from_iter(self.hubs.keys().copied()) {
            if let Some(lineage) = self.hub_lineage(hub) {
                Arc::make_mut(self.documents.entry(hub).or_default()).set(&lineage);
            }
        }
    }

    /// Makes every hub a child of its stored lineage. The cluster must have its new id.
    pub(crate) fn inherit_lineages(&mut self) {
        for hub in Vec::from_iter(self.hubs.keys().copied()) {
            if let Some(id) = self.hub_id(hub) {
                Arc::make_mut(self.documents.entry(hub).or_default()).inherit_lineage(id);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use roost_model::lineage::Relation;

    use super::*;
    use crate::meta::MetaCommand;
    use crate::meta::samples::{new_hub, with_hubs};

    fn relation(state: &MetaState, hub: u16, other: &HubLineage) -> Relation {
        state.hub_lineage(HubId(hub)).unwrap().relation_to(other)
    }

    #[test]
    fn a_hub_that_is_created_again_is_unrelated_to_the_deleted_one() {
        let mut state = with_hubs(&[1]);
        let create = || MetaCommand::CreateHub(new_hub("again", 1));
        state.try_apply(create()).unwrap();
        let deleted = state.hub_lineage(HubId(1)).unwrap();
        state.try_apply(MetaCommand::DeleteHub(HubId(1))).unwrap();
        state.try_apply(create()).unwrap();
        assert_eq!(relation(&state, 2, &deleted), Relation::Unrelated);
    }

    #[test]
    fn each_hub_of_a_rescued_cluster_descends_from_its_former_self() {
        let mut state = with_hubs(&[1, 1]);
        let before = state.hub_lineage(HubId(1)).unwrap();
        for cluster in [1000, 1001] {
            state.store_lineages();
            state.cluster = Some(cluster);
            state.inherit_lineages();
            assert_eq!(relation(&state, 1, &before), Relation::Descendant);
            assert_eq!(relation(&state, 0, &before), Relation::Unrelated);
        }
    }

    #[test]
    fn a_hub_that_an_earlier_release_restored_has_an_unknown_parent() {
        let mut state = with_hubs(&[1, 1]);
        let other = state.hub_lineage(HubId(1)).unwrap();
        state.hubs.get_mut(&HubId(0)).unwrap().initial.clear();
        assert_eq!(relation(&state, 0, &other), Relation::Unknown);
    }
}
