//! Records a device's subscriptions.

use roost_model::{Channels, ConnectionEpoch, Identity, identity_key};

use crate::context::{Context, Stop};
use crate::table::{self, SESSION};

/// Stores a session's subscriptions. Never refused, but a no-op unless the session is the current one.
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct Subscribe {
    pub identity: Identity,
    pub epoch: ConnectionEpoch,
    /// The complete new set of subscriptions.
    pub channels: Channels,
}

/// The result of a subscription.
#[derive(Debug, Clone, Copy, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub enum Subscribed {
    /// The subscriptions were stored.
    Noted,
    /// The operation's session is no longer the current one, so nothing was changed.
    NotCurrent,
}

impl Subscribe {
    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<Subscribed, Stop> {
        let key = identity_key(&self.identity);
        context.record_session_change(&self.identity);
        let mut sessions = context.sessions.write();
        let Some(state) = sessions.subscribe(&key, self.epoch, self.channels) else {
            return Ok(Subscribed::NotCurrent);
        };
        let row = table::session::encode(state);
        context.tx.put_unread(SESSION, &key, &row);
        Ok(Subscribed::Noted)
    }
}
