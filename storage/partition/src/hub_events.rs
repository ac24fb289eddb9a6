//! The events that the hub itself emits.

use roost_model::{EventSources, HubName, MessageSource};

/// Settings for hub-generated events. Carried in each log entry, so that all replicas emit the same events.
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct HubEvents {
    /// The hub's short name.
    pub hub: String,
    /// The sources to emit. Telemetry is always stored.
    pub sources: EventSources,
}

impl HubEvents {
    pub fn new(hub: &HubName, sources: EventSources) -> Self {
        Self {
            hub: hub.short().to_owned(),
            sources,
        }
    }

    pub(crate) fn contains(&self, source: MessageSource) -> bool {
        self.sources.contains(source)
    }
}
