//! Replaces a session's credential with a newer one.

use roost_model::{
    AuthMethod, ConnectionEpoch, ETag, Generation, Grant, Identity, KeyFingerprint, Timestamp,
    identity_key,
};

use crate::context::{Context, Stop};
use crate::rejection::Rejection;
use crate::session::SessionCredential;
use crate::table::{self, SESSION};

/// Renews a session's credential without closing its connection. MQTT devices must reconnect instead.
///
/// Fails with [`Rejection::DeviceNotFound`], [`Rejection::ModuleNotFound`] and
/// [`Rejection::IdentityChanged`].
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct Renew {
    pub identity: Identity,
    pub epoch: ConnectionEpoch,
    /// The identity's generation when the credential was checked.
    pub generation: Generation,
    /// The identity's entity tag when the credential was checked.
    pub identity_etag: ETag,
    /// How the credential was authenticated.
    pub auth: AuthMethod,
    /// The source of the authorization.
    pub grant: Grant,
    /// The identity's key that signed the token, if any.
    pub key: Option<KeyFingerprint>,
    /// When the credential expires, if ever.
    pub expires_at: Option<Timestamp>,
}

/// The result of a renewal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub enum Renewed {
    /// The credential was replaced.
    Noted,
    /// The operation's session is no longer the current one, so nothing was changed.
    NotCurrent,
}

impl Renew {
    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<Renewed, Stop> {
        let record = context.existing(&self.identity)?;
        if record.generation != self.generation || record.etag != self.identity_etag {
            return Err(Rejection::IdentityChanged.into());
        }
        let credential = SessionCredential {
            auth: self.auth,
            grant: self.grant,
            key: self.key,
            expires_at: self.expires_at,
        };
        let key = identity_key(&self.identity);
        let mut sessions = context.sessions.write();
        let Some(state) = sessions.renew(&key, self.epoch, credential) else {
            return Ok(Renewed::NotCurrent);
        };
        let row = table::session::encode(state);
        context.tx.put_unread(SESSION, &key, &row);
        Ok(Renewed::Noted)
    }
}
