//! Counts a relayed message as activity of its gateway.

use bincode::{Decode, Encode};
use roost_model::Timestamp;

use crate::context::{Context, Stop};

/// Advances the last message time of the gateways with these scopes.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct RecordRelays(pub Vec<(String, Timestamp)>);

impl RecordRelays {
    pub(crate) fn size_hint(&self) -> usize {
        self.0.iter().map(|(scope, _)| scope.len()).sum()
    }

    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<(), Stop> {
        for (scope, at) in self.0 {
            context.record_relay(&scope, at)?;
        }
        Ok(())
    }
}
