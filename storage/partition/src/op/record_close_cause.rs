//! Adds the cause of a close to the history of connections.

use bincode::{Decode, Encode};
use roost_model::history::{CloseCauses, Connection};
use roost_model::kv::Keyspace;
use roost_model::{ConnectionEpoch, Identity};

use crate::context::{Context, Stop};
use crate::table::entry;

/// Stores why a connection was closed, if it is in the identity's history.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct RecordCloseCause {
    pub identity: Identity,
    pub epoch: ConnectionEpoch,
    pub cause: String,
}

impl RecordCloseCause {
    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<(), Stop> {
        let history_key = entry::key_of_identity(Keyspace::History, &self.identity);
        let history: Vec<Connection> = context.entry(&history_key)?.unwrap_or_default();
        let is_in_history =
            |epoch: ConnectionEpoch| history.iter().any(|connection| connection.epoch == epoch);
        if is_in_history(self.epoch) {
            let key = entry::key_of_identity(Keyspace::CloseCauses, &self.identity);
            let mut causes: CloseCauses = context.entry(&key)?.unwrap_or_default();
            causes.retain(|epoch, _| is_in_history(*epoch));
            causes.insert(self.epoch, self.cause);
            context.put_entry(&key, &causes);
        }
        Ok(())
    }
}
