//! The rules for a hub's routing.

use std::sync::Arc;

use roost_model::routing::HubRouting;
use roost_model::{HubId, Level};

use super::MetaState;
use crate::meta::outcome::{MetaOutcome, MetaRejection};

/// The limit on all hubs' routing below level 6. There, the settings of all hubs share one row, which must stay far
/// below the size that earlier releases can decode.
const MAX_CLUSTER_ROUTING_BYTES: usize = 4 << 20;

impl MetaState {
    /// Replaces a hub's routing and returns its revision. A repeated command is a no-op.
    pub(super) fn set_routing(
        &mut self,
        hub: HubId,
        routing: Arc<HubRouting>,
    ) -> Result<MetaOutcome, MetaRejection> {
        self.settings_mut(hub)?;
        let stored = self.routing.get(&hub);
        if stored != Some(&routing) {
            if stored.map(|stored| stored.etag).unwrap_or_default().next() != routing.etag {
                return Err(MetaRejection::PreconditionFailed);
            }
            let others = self.routing.iter().filter(|(id, _)| **id != hub);
            let used_bytes: usize = others.map(|(_, other)| other.stored_bytes()).sum();
            if self.level < Level::DOCUMENTS
                && used_bytes + routing.stored_bytes() > MAX_CLUSTER_ROUTING_BYTES
            {
                return Err(MetaRejection::TooMuchRouting(MAX_CLUSTER_ROUTING_BYTES));
            }
            self.routing.insert(hub, routing);
            self.settings_mut(hub)?.revision += 1;
        }
        Ok(MetaOutcome::Revised(self.settings_mut(hub)?.revision))
    }
}

#[cfg(test)]
mod tests {
    use roost_model::Timestamp;
    use roost_model::routing::Routing;

    use super::*;
    use crate::meta::MetaCommand;
    use crate::meta::samples::with_hubs;

    fn next_version(stored: &HubRouting, token_bytes: usize) -> Arc<HubRouting> {
        let token = "t".repeat(token_bytes);
        let text = format!(
            r#"{{"endpoints":{{"http":[{{"name":"e","url":"http://a","token":"{token}"}}]}}}}"#
        );
        let document: Routing = serde_json::from_str(&text).unwrap();
        Arc::new(
            stored
                .revise(document, Timestamp(1), Level::NEWEST)
                .unwrap(),
        )
    }

    #[test]
    fn a_routing_change_needs_a_matching_etag() {
        let mut state = with_hubs(&[1, 1]);
        let hub = state.last_hub;
        let first = next_version(&HubRouting::default(), 1);
        let mut set = |routing: &Arc<HubRouting>| {
            state.try_apply(MetaCommand::SetRouting(hub, Arc::clone(routing)))
        };
        assert_eq!(set(&first), Ok(MetaOutcome::Revised(1)));
        assert_eq!(set(&first), Ok(MetaOutcome::Revised(1)));
        assert_eq!(
            set(&next_version(&HubRouting::default(), 2)),
            Err(MetaRejection::PreconditionFailed)
        );
        assert_eq!(set(&next_version(&first, 2)), Ok(MetaOutcome::Revised(2)));

        state.try_apply(MetaCommand::DeleteHub(hub)).unwrap();
        assert!(state.routing.is_empty());
    }

    #[test]
    fn all_hubs_together_have_a_limit_until_each_has_a_row_of_its_own() {
        let mut state = with_hubs(&[1; 17]);
        state.level = Level::ROUTES;
        let large = next_version(&HubRouting::default(), MAX_CLUSTER_ROUTING_BYTES / 16 - 200);
        let hubs: Vec<HubId> = state.hubs.keys().copied().collect();
        let set = |hub| state.try_apply(MetaCommand::SetRouting(hub, Arc::clone(&large)));
        let refused: Vec<_> = hubs.into_iter().map(set).filter_map(Result::err).collect();
        assert_eq!(
            refused,
            [MetaRejection::TooMuchRouting(MAX_CLUSTER_ROUTING_BYTES)]
        );
        state.level = Level::DOCUMENTS;
        assert!(
            state
                .try_apply(MetaCommand::SetRouting(state.last_hub, large))
                .is_ok()
        );
    }
}
