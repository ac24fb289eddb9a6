//! Ends a session.

use roost_model::history::{Connection, ConnectionEnd};
use roost_model::kv::Keyspace;
use roost_model::plain::is_plain;
use roost_model::{
    ConnectionEpoch, DetachReason, Identity, IdentityRecord, SequenceNumber, identity_key,
};

use super::delete_identity::remove;
use crate::context::{Context, Stop};
use crate::error::PartitionError;
use crate::session::EndedSession;
use crate::table::entry;

/// Ends a session. Never refused: a session that is not the current one has ended already.
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct Detach {
    pub identity: Identity,
    pub epoch: ConnectionEpoch,
    pub why: DetachReason,
}

/// The result of a detach.
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub enum Detached {
    /// The session is over.
    Ended {
        session: EndedSession,
        /// The sequence number of the will, if one was stored.
        will: Option<SequenceNumber>,
    },
    /// The operation's session is no longer the current one, so nothing was changed.
    NotCurrent,
}

impl Detach {
    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<Detached, Stop> {
        let key = identity_key(&self.identity);
        let state = context.sessions.read().get(&key).cloned();
        let Some(state) = state.filter(|state| state.epoch == self.epoch) else {
            return Ok(Detached::NotCurrent);
        };
        end_and_store(context.existing(&self.identity)?, self.why, context)?;
        let is_due = self.why.publishes_will() && !is_plain(state.protocol);
        let will = match state.will.as_ref().filter(|_| is_due) {
            Some(will) => Some(
                context
                    .store_will(
                        &self.identity,
                        state.generation,
                        state.auth,
                        &will.telemetry(),
                    )?
                    .0,
            ),
            None => None,
        };
        Ok(Detached::Ended {
            session: state.ended(self.identity),
            will,
        })
    }
}

/// Ends the identity's session, if it has one, and stores its record. The module of a plain MQTT client is deleted.
pub(super) fn end_and_store(
    mut record: IdentityRecord,
    reason: DetachReason,
    context: &mut Context<'_>,
) -> Result<Option<EndedSession>, PartitionError> {
    let key = identity_key(&record.identity);
    let is_plain = context
        .sessions
        .read()
        .get(&key)
        .is_some_and(|state| is_plain(state.protocol));
    let Some(ended) = context.end_session(&mut record, reason)? else {
        return Ok(None);
    };
    if !is_plain || !record.identity.is_module() {
        context.put_identity(&record);
        return Ok(Some(ended));
    }
    remove(&record, context)?;
    context.row.modules -= 1;
    let key = entry::key_of_device(Keyspace::History, &record.identity.device);
    let mut history: Vec<Connection> = context.entry(&key)?.unwrap_or_default();
    if context.rules.copies_client_times {
        copy_times_to_device(&record, &history, context)?;
    }
    if let Some(connection) = history.iter_mut().find(|item| item.epoch == ended.epoch) {
        connection.end = Some((context.at, ConnectionEnd::Detached(reason)));
        context.put_entry(&key, &history);
    }
    Ok(Some(ended))
}

/// Copies a disconnected plain MQTT client's activity and connection timestamps to its device's record.
fn copy_times_to_device(
    client: &IdentityRecord,
    history: &[Connection],
    context: &mut Context<'_>,
) -> Result<(), PartitionError> {
    let key = identity_key(&Identity::device(client.identity.device.clone()));
    let Some(mut device) = context.identity_by_key(&key)? else {
        return Ok(());
    };
    device.last_activity_at = device.last_activity_at.max(client.last_activity_at);
    // The end time of the device's own connection is stored only in the record, until the next connect adds it to the
    // history.
    let has_unrecorded_end = history
        .iter()
        .any(|item| item.client.is_none() && item.end.is_none());
    if !has_unrecorded_end && !context.sessions.read().is_connected(&key) {
        device.connection_state_updated_at = client.connection_state_updated_at;
    }
    context.put_identity(&device);
    Ok(())
}
