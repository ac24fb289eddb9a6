//! Writes the progress of all sessions to their rows.

use crate::context::{Context, Stop};

/// Lets a replica be opened without reading any of the events that are stored so far.
#[derive(Debug, Clone, Copy, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct WriteSessions;

impl WriteSessions {
    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<(), Stop> {
        if context.row.sessions_written_at < context.row.next {
            context.write_sessions();
        }
        Ok(())
    }
}
