//! Replaces the profile and the passwords of a plain MQTT device.

use roost_model::kv::Keyspace;
use roost_model::plain::{Login, is_plain};
use roost_model::{DetachReason, DeviceId, Grant, Identity, Precondition, identity_key};

use super::detach::end_and_store;
use super::update_identity::Updated;
use crate::context::{Context, Stop};
use crate::rejection::Rejection;
use crate::table::entry;

/// Stores a device's login and changes its entity tag. Changing the profile ends the plain MQTT sessions of the device
/// and its clients; removing a password ends the sessions that used it.
///
/// Fails with [`Rejection::DeviceNotFound`] and [`Rejection::PreconditionFailed`].
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct SetLogin {
    pub device: DeviceId,
    /// The condition on the identity's entity tag.
    pub precondition: Precondition,
    pub login: Login,
}

impl SetLogin {
    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<Updated, Stop> {
        let identity = Identity::device(self.device.clone());
        let mut record = context.existing(&identity)?;
        if !self.precondition.allows(Some(record.etag)) {
            return Err(Rejection::PreconditionFailed.into());
        }
        let before: Option<Login> =
            context.entry(&entry::key_of_device(Keyspace::Login, &self.device))?;
        let mut ended = Vec::new();
        if before.as_ref() != Some(&self.login) {
            record.etag = context.row.next_etag();
            context.put_identity(&record);
            context.put_login(&self.device, Some(&self.login))?;
            if before.as_ref().is_some_and(|old| self.removes_access(old)) {
                context.flush_pending_wills(&self.device)?;
            }
            let profile = before.and_then(|before| before.profile);
            for holder in [vec![record], context.modules(&self.device)?].concat() {
                if self.revokes(&holder.identity, profile.as_deref(), context) {
                    ended.extend(end_and_store(holder, DetachReason::Revoked, context)?);
                }
            }
        }
        let record = context.existing(&identity)?;
        Ok(Updated {
            record,
            ended,
            desired: None,
        })
    }

    /// Returns whether the new login lacks the profile or a password of the old one.
    fn removes_access(&self, old: &Login) -> bool {
        let mut passwords = old
            .passwords()
            .map(|hash| Some(hash.fingerprint()))
            .chain([None]);
        passwords.any(|password| !self.login.admits(old.profile.as_deref(), password))
    }

    fn revokes(&self, identity: &Identity, profile: Option<&str>, context: &Context<'_>) -> bool {
        let sessions = context.sessions.read();
        sessions
            .get(&identity_key(identity))
            .is_some_and(|session| {
                is_plain(session.protocol)
                    && !matches!(session.grant, Grant::Gateway(_))
                    && !self.login.admits(profile, session.key)
            })
    }
}
