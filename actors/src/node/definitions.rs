//! Caches the hub's measurements and compiled decoders.

use std::sync::Arc;

use parking_lot::Mutex;
use roost_model::ETag;
use roost_model::document::{AlarmRules, DocumentKey};
use roost_model::telemetry::Definitions;

use super::Context;

/// The definitions in one version of the document that holds them.
#[derive(Debug, Default)]
pub(super) struct DefinitionCache(Mutex<(Option<ETag>, Arc<Definitions>)>);

impl Context {
    /// Returns the current definitions. If their document cannot be read, which its other readers report, there are none.
    pub fn definitions(&self) -> Arc<Definitions> {
        let meta = self.meta_state();
        let stored = meta.document(self.hub.id(), &DocumentKey::of::<AlarmRules>(""));
        let version = stored.map(|it| it.etag);
        let mut cached = self.definitions.0.lock();
        if cached.0 != version {
            let rules: AlarmRules = stored.and_then(|it| it.read().ok()).unwrap_or_default();
            let definitions = Definitions {
                decoders: rules.compile_decoders().unwrap_or_default(),
                measurements: rules.measurements,
            };
            *cached = (version, Arc::new(definitions));
        }
        Arc::clone(&cached.1)
    }
}
