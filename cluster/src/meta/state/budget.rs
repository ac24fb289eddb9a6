//! The size budget for a hub's settings. Only growth is refused, so a hub that is over budget can stay so or shrink.

use roost_model::limits::MAX_HUB_SETTINGS_BYTES;
use roost_model::{HubId, Level};

use super::MetaState;
use crate::meta::access::AccessCommand;
use crate::meta::command::MetaCommand;
use crate::meta::outcome::{MetaOutcome, MetaRejection};

impl MetaState {
    /// Applies a command within its hub's budget. Entries that were logged below level 6 have none.
    pub(crate) fn try_apply(&mut self, command: MetaCommand) -> Result<MetaOutcome, MetaRejection> {
        match growing_hub(&command).filter(|_| self.level >= Level::DOCUMENTS) {
            Some(hub) => self.apply_within_budget(hub, command),
            None => self.dispatch(command),
        }
    }

    fn apply_within_budget(
        &mut self,
        hub_id: HubId,
        command: MetaCommand,
    ) -> Result<MetaOutcome, MetaRejection> {
        let Some(before) = self.hubs.get(&hub_id).map(|hub| hub.settings.clone()) else {
            return self.dispatch(command);
        };
        let outcome = self.dispatch(command)?;
        let bytes = self.settings_bytes(hub_id);
        if bytes > MAX_HUB_SETTINGS_BYTES && bytes > before.budgeted_bytes() {
            *self.settings_mut(hub_id)? = before;
            return Err(MetaRejection::SettingsTooLarge(bytes));
        }
        Ok(outcome)
    }

    fn settings_bytes(&self, hub_id: HubId) -> usize {
        let hub = self.hubs.get(&hub_id);
        hub.map_or(0, |hub| hub.settings.budgeted_bytes())
    }
}

/// Returns the hub whose budgeted settings the command may enlarge.
fn growing_hub(command: &MetaCommand) -> Option<HubId> {
    match command {
        MetaCommand::CreateConsumerGroup { hub, .. }
        | MetaCommand::Access {
            hub,
            change:
                AccessCommand::PutPolicy { .. }
                | AccessCommand::PutAuthority { .. }
                | AccessCommand::PutRevocationList { .. },
        } => Some(*hub),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meta::samples::with_hubs;

    /// Adds a megabyte to a hub's settings.
    fn grow(hub: u16, name: char) -> MetaCommand {
        MetaCommand::CreateConsumerGroup {
            hub: HubId(hub),
            name: name.to_string().repeat(1_000_000),
            limit: u32::MAX,
        }
    }

    #[test]
    fn each_hub_has_its_own_size_budget_for_settings() {
        let mut state = with_hubs(&[1, 1, 1]);
        for hub in 0..3 {
            assert!(('a'..='h').all(|name| state.try_apply(grow(hub, name)).is_ok()));
            let before = state.clone();
            let refused = state.try_apply(grow(hub, 'i'));
            assert!(matches!(refused, Err(MetaRejection::SettingsTooLarge(_))));
            assert!(state == before);
        }
    }

    #[test]
    fn old_entries_have_no_budget_and_a_hub_above_it_can_shrink() {
        let mut state = with_hubs(&[1, 1]);
        state.level = Level::ROUTES;
        assert!(('a'..='p').all(|name| state.try_apply(grow(0, name)).is_ok()));

        state.level = Level::DOCUMENTS;
        assert!(state.try_apply(grow(1, 'a')).is_ok());
        let hub = HubId(0);
        let name = "a".repeat(1_000_000);
        let shrink = MetaCommand::DeleteConsumerGroup { hub, name };
        assert!(state.try_apply(shrink).is_ok());
    }
}
