//! Checks that apply only once the cluster's upgrade is finished.

use roost_actors::HubClient;
use roost_model::Level;

/// Follows the level of a hub's cluster. Without a hub, the upgrade counts as finished.
#[derive(Default)]
pub(crate) struct Upgrade(pub(crate) Option<HubClient>);

impl Upgrade {
    pub(crate) fn is_finished(&self) -> bool {
        self.0.as_ref().is_none_or(|hub| hub.level() >= Level::V0_8)
    }
}
