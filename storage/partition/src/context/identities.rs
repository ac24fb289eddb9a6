//! Identities and their sessions.

use roost_model::{
    AuthScope, Authentication, DetachReason, DeviceId, Grant, Identity, IdentityRecord, Status,
    identity_key,
};

use super::{Context, Stop};
use crate::error::PartitionError;
use crate::rejection::Rejection;
use crate::session::EndedSession;
use crate::table::{self, IDENTITY, SESSION};

impl Context<'_> {
    pub(crate) fn identity(
        &self,
        identity: &Identity,
    ) -> Result<Option<IdentityRecord>, PartitionError> {
        self.identity_by_key(&identity_key(identity))
    }

    pub(crate) fn has_identity(&self, identity: &Identity) -> Result<bool, PartitionError> {
        Ok(self.tx.get(IDENTITY, &identity_key(identity))?.is_some())
    }

    pub(crate) fn identity_by_key(
        &self,
        key: &[u8],
    ) -> Result<Option<IdentityRecord>, PartitionError> {
        self.tx
            .get(IDENTITY, key)?
            .map(|bytes| table::identity::decode(&bytes))
            .transpose()
    }

    /// Returns the identity's record, or a not-found rejection.
    pub(crate) fn existing(&self, identity: &Identity) -> Result<IdentityRecord, Stop> {
        let missing = if identity.is_module() {
            Rejection::ModuleNotFound
        } else {
            Rejection::DeviceNotFound
        };
        Ok(self.identity(identity)?.ok_or(missing)?)
    }

    /// Returns whether an identity may connect and send.
    pub(crate) fn is_enabled(&self, record: &IdentityRecord) -> Result<bool, PartitionError> {
        Ok(record.effective_status(|device| self.identity(device))? == Status::Enabled)
    }

    pub(crate) fn put_identity(&mut self, record: &IdentityRecord) {
        let key = identity_key(&record.identity);
        self.tx.put(IDENTITY, &key, table::identity::encode(record));
    }

    /// Returns the modules of a device, in the order of their ids.
    pub(crate) fn modules(&self, device: &DeviceId) -> Result<Vec<IdentityRecord>, PartitionError> {
        let (from, to) = table::identity::module_range(device);
        let rows = self.tx.collect(IDENTITY, &from, &to)?;
        rows.iter()
            .map(|bytes| table::identity::decode(bytes))
            .collect()
    }

    /// Returns whether a device has at least `count` modules. It may have thousands, one for each plain MQTT client.
    pub(crate) fn has_modules(
        &self,
        device: &DeviceId,
        count: u32,
    ) -> Result<bool, PartitionError> {
        if self.row.modules < u64::from(count) {
            return Ok(false);
        }
        let (from, to) = table::identity::module_range(device);
        Ok(self.tx.collect(IDENTITY, &from, &to)?.len() >= count as usize)
    }

    /// Ends the identity's session, if any, and updates `record`, which the caller must store.
    pub(crate) fn end_session(
        &mut self,
        record: &mut IdentityRecord,
        reason: DetachReason,
    ) -> Result<Option<EndedSession>, PartitionError> {
        let key = identity_key(&record.identity);
        let ended = self.sessions.write().remove(&key);
        let Some(state) = ended else {
            return Ok(None);
        };
        self.tx.delete_unread(SESSION, &key);
        self.save_last_message(&key, &state)?;
        state.record_end(record, self.at, reason);
        self.announce_connection(&record.identity, state.generation, state.epoch, false)?;
        self.trigger_will(&record.identity, &state, reason)?;
        Ok(Some(state.ended(record.identity.clone())))
    }

    /// Ends the session if the key or authentication method that it used is no longer valid.
    pub(crate) fn end_session_if_revoked(
        &mut self,
        record: &mut IdentityRecord,
    ) -> Result<Option<EndedSession>, PartitionError> {
        let key = identity_key(&record.identity);
        let session = self
            .sessions
            .read()
            .get(&key)
            .filter(|state| !matches!(state.grant, Grant::Password | Grant::Gateway(_)))
            .map(|state| (state.key, state.auth.scope));
        let Some((fingerprint, scope)) = session else {
            return Ok(None);
        };
        let is_valid = match (&record.authentication, fingerprint) {
            (Authentication::Sas(keys), Some(fingerprint)) => keys.have(fingerprint),
            (Authentication::Sas(_), None) => scope == AuthScope::Hub,
            _ => false,
        };
        if is_valid {
            return Ok(None);
        }
        self.end_session(record, DetachReason::Revoked)
    }
}
