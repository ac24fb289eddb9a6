//! An attached session.

use roost_model::{
    AuthMethod, Channels, ConnectionEpoch, DetachReason, Ending, Generation, Grant, Identity,
    IdentityRecord, Incarnation, KeyFingerprint, NodeId, Timestamp,
};

use crate::will::Will;

/// An identity's current connection and its send progress.
#[derive(Debug, Clone, PartialEq, bincode::Encode, bincode::Decode)]
pub struct SessionState {
    /// Assigned in log order, so a newer session has a higher epoch.
    pub epoch: ConnectionEpoch,
    /// The generation of the identity that attached.
    pub generation: Generation,
    /// The node that holds the connection.
    pub node: NodeId,
    /// The node's incarnation when the connection was made.
    pub incarnation: Incarnation,
    /// How the connection was authenticated.
    pub auth: AuthMethod,
    /// The source of the authorization.
    pub grant: Grant,
    /// The numeric code of the connection's protocol.
    pub protocol: u8,
    /// Whether the connection asked for a clean session.
    pub clean: bool,
    /// The device's subscriptions.
    pub channels: Channels,
    /// The Plug and Play model that the device named.
    pub model_id: Option<String>,
    /// The identity's key that signed the token, if any.
    pub key: Option<KeyFingerprint>,
    /// When the credential expires, if ever.
    pub expires_at: Option<Timestamp>,
    /// Stored as telemetry if the connection is lost.
    pub will: Option<Box<Will>>,
    /// The start of the identity's uninterrupted connection. A takeover does not reset it.
    pub connected_since: Timestamp,
    /// The time of the session's last stored event, or else of its start. A gateway's notices do not count; while the
    /// session has stored only those, it is [`Timestamp::NEVER`].
    pub last_activity_at: Timestamp,
    /// The number of the session's last stored event; 0 before the first.
    pub last_sequence: u64,
}

/// The credential that authorizes a session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SessionCredential {
    pub(crate) auth: AuthMethod,
    pub(crate) grant: Grant,
    pub(crate) key: Option<KeyFingerprint>,
    pub(crate) expires_at: Option<Timestamp>,
}

/// An ended session, whose node must close the connection.
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct EndedSession {
    pub identity: Identity,
    pub epoch: ConnectionEpoch,
    /// The node that holds the connection.
    pub node: NodeId,
    /// The node's incarnation when the connection was made.
    pub incarnation: Incarnation,
}

impl SessionState {
    /// Copies the fields that outlive a session to the identity's record.
    pub(crate) fn record_end(
        &self,
        record: &mut IdentityRecord,
        at: Timestamp,
        reason: DetachReason,
    ) {
        record.connection_state_updated_at = at.max(self.connected_since);
        record.last_activity_at = record.last_activity_at.max(self.last_activity_at);
        record.subscriptions = self.subscriptions();
        record.model_id.clone_from(&self.model_id);
        record.last_ending = Some(Ending {
            reason,
            node: self.node,
        });
    }

    /// Returns the time of the session's last stored telemetry, if any.
    pub(crate) fn last_message_at(&self) -> Option<Timestamp> {
        Some(self.last_activity_at).filter(|at| self.last_sequence > 0 && !at.is_never())
    }

    /// Returns the subscriptions that persist for the identity's next connection.
    pub(crate) fn subscriptions(&self) -> Option<Channels> {
        (!self.clean).then_some(self.channels)
    }

    /// Completes the identity's record with the fields that a session writes there only when it ends.
    pub fn complete(&self, record: &mut IdentityRecord) {
        let since = &mut record.connection_state_updated_at;
        *since = (*since).max(self.connected_since);
        record.last_activity_at = record.last_activity_at.max(self.last_activity_at);
        record.model_id.clone_from(&self.model_id);
    }

    pub(crate) fn ended(&self, identity: Identity) -> EndedSession {
        EndedSession {
            identity,
            epoch: self.epoch,
            node: self.node,
            incarnation: self.incarnation,
        }
    }
}
