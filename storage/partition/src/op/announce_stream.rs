//! Emits an event for a device stream that opened or closed.

use roost_model::Generation;
use roost_model::device_stream::StreamSummary;

use crate::context::{Context, Stop};

/// Stores an event if the hub emits `deviceStreamEvents`, even if the identity has since been deleted.
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct AnnounceStream {
    /// The identity's generation when the stream was requested.
    pub generation: Generation,
    /// The event's body.
    pub stream: StreamSummary,
}

impl AnnounceStream {
    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<(), Stop> {
        Ok(context.announce_stream(self.generation, &self.stream)?)
    }
}
