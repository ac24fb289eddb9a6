//! Makes a connection the identity's session.

use roost_model::plain::{is_plain, will_is_delayed};
use roost_model::{
    AuthMethod, Channels, ConnectionEpoch, ETag, Generation, Grant, Identity, IdentityRecord,
    Incarnation, KeyFingerprint, NodeId, Timestamp, identity_key,
};

use crate::context::{Context, Stop};
use crate::rejection::Rejection;
use crate::session::EndedSession;
use crate::session::SessionState;
use crate::table::{self, SESSION};
use crate::will::Will;

/// Replaces any existing session without publishing its will, because renewing a token means reconnecting. A plain MQTT
/// session's will is published, before any event of the new session.
///
/// Fails with [`Rejection::DeviceNotFound`], [`Rejection::ModuleNotFound`],
/// [`Rejection::IdentityChanged`] and [`Rejection::Disabled`].
#[derive(Debug, Clone, PartialEq, bincode::Encode, bincode::Decode)]
pub struct Attach {
    pub identity: Identity,
    /// The identity's generation when the credential was checked.
    pub generation: Generation,
    /// The identity's entity tag when the credential was checked.
    pub identity_etag: ETag,
    /// The node that holds the connection.
    pub node: NodeId,
    /// The node's incarnation when the connection was made.
    pub incarnation: Incarnation,
    /// How the connection was authenticated.
    pub auth: AuthMethod,
    /// The source of the authorization.
    pub grant: Grant,
    /// Whether the connection asked for a clean session.
    pub clean: bool,
    /// The numeric code of the connection's protocol.
    pub protocol: u8,
    /// The Plug and Play model that the device named.
    pub model_id: Option<String>,
    /// The identity's key that signed the token, if any.
    pub key: Option<KeyFingerprint>,
    /// When the credential expires, if ever.
    pub expires_at: Option<Timestamp>,
    /// Stored as telemetry if the connection is lost.
    pub will: Option<Will>,
}

/// The result of an attach.
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct Attached {
    /// The new session's epoch.
    pub epoch: ConnectionEpoch,
    /// The session that this one replaced.
    pub replaced: Option<EndedSession>,
    /// The subscriptions resumed from the identity's last connection, if both asked for a persistent session.
    pub resumed: Option<Channels>,
}

impl Attach {
    pub(crate) fn size_hint(&self) -> usize {
        self.will.as_ref().map_or(0, |will| will.0.size())
    }

    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<Attached, Stop> {
        let record = context.existing(&self.identity)?;
        self.check(&record, context)?;
        self.begin_session(&record, context)
    }

    /// Fails if `record` is disabled or has changed since the credential was checked.
    pub(super) fn check(&self, record: &IdentityRecord, context: &Context<'_>) -> Result<(), Stop> {
        if record.generation != self.generation || record.etag != self.identity_etag {
            return Err(Rejection::IdentityChanged.into());
        }
        if !context.is_enabled(record)? {
            return Err(Rejection::Disabled.into());
        }
        Ok(())
    }

    pub(super) fn begin_session(
        self,
        record: &IdentityRecord,
        context: &mut Context<'_>,
    ) -> Result<Attached, Stop> {
        let key = identity_key(&self.identity);
        if is_plain(self.protocol) {
            context.resolve_pending_will(&self.identity, !self.clean)?;
        }
        let epoch = context.row.next_epoch();
        let before = context
            .sessions
            .read()
            .get(&key)
            .map(|old| (old.connected_since, old.subscriptions()));
        if before.is_none() {
            context.announce_connection(&self.identity, record.generation, epoch, true)?;
        }
        let (connected_since, subscriptions) = before.unwrap_or((context.at, record.subscriptions));
        let resumed = subscriptions.filter(|_| !self.clean);
        let state = SessionState {
            epoch,
            generation: record.generation,
            node: self.node,
            incarnation: self.incarnation,
            auth: self.auth,
            grant: self.grant,
            protocol: self.protocol,
            clean: self.clean,
            channels: resumed.unwrap_or_default(),
            model_id: self.model_id,
            key: self.key,
            expires_at: self.expires_at,
            will: self.will.map(Box::new),
            connected_since,
            last_activity_at: context.at,
            last_sequence: 0,
        };
        context
            .tx
            .put_unread(SESSION, &key, &table::session::encode(&state));
        context.record_session_change(&self.identity);
        let replaced = context.sessions.write().insert(&key, state);
        if let Some(old) = &replaced {
            debug_assert!(
                old.epoch.get() < epoch.get(),
                "the old session is not fenced"
            );
            context.save_last_message(&key, old)?;
        }
        if let Some(old) = replaced.as_ref().filter(|old| is_plain(old.protocol)) {
            let is_delayed = old
                .will
                .as_ref()
                .is_some_and(|will| will_is_delayed(&will.0));
            if self.clean || !is_delayed {
                context.publish_will(&self.identity, old)?;
            }
        }
        let replaced = replaced.map(|old| old.ended(self.identity));
        Ok(Attached {
            epoch,
            replaced,
            resumed,
        })
    }
}
