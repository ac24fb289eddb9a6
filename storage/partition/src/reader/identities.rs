//! Devices and modules.

use roost_model::{DeviceId, Identity, IdentityRecord, NoNewId, identity_key};

use super::Reader;
use crate::error::PartitionError;
use crate::session::SessionState;
use crate::table::{self, IDENTITY, SESSION};

/// Identity counts of one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Statistics {
    /// The number of devices. Modules are not counted.
    pub total: u64,
    /// The number of enabled devices.
    pub enabled: u64,
    /// The number of disabled devices.
    pub disabled: u64,
    pub modules: u64,
    /// The number of connected devices.
    pub connected: u64,
}

impl Reader {
    /// Returns an identity's record, with the timestamps and model of any attached session.
    ///
    /// # Errors
    /// Fails on a database error or a corrupt row.
    pub fn identity(&self, identity: &Identity) -> Result<Option<IdentityRecord>, PartitionError> {
        let key = identity_key(identity);
        let record = self.read(|rows, _| {
            rows.get(IDENTITY, &key)?
                .map(|bytes| table::identity::decode(&bytes))
                .transpose()
        })?;
        Ok(record.map(|record| self.with_session(record, &key)))
    }

    /// Returns the reason why an id is refused for a new identity; `None` for an existing one. Leaders check this
    /// before they propose. `apply` does not, so that all releases apply an entry alike.
    ///
    /// # Errors
    /// Fails on a database error or a corrupt row.
    pub fn refuses_new_id(&self, identity: &Identity) -> Result<Option<NoNewId>, PartitionError> {
        let Err(refused) = identity.check_new() else {
            return Ok(None);
        };
        Ok(self.identity(identity)?.is_none().then_some(refused))
    }

    /// Returns a consistent snapshot of an identity's record and session.
    ///
    /// During apply, in-memory sessions are ahead of the rows, so [`Reader::session`] could show that a session has
    /// ended before the record does.
    ///
    /// # Errors
    /// Fails on a database error or a corrupt row.
    pub fn identity_with_session(
        &self,
        identity: &Identity,
    ) -> Result<Option<(IdentityRecord, Option<SessionState>)>, PartitionError> {
        let key = identity_key(identity);
        let found = self.read(|rows, _| {
            let view = rows.store.view();
            let Some(record) = view.get(IDENTITY, &rows.prefix.key(&key))? else {
                return Ok(None);
            };
            let session = view.get(SESSION, &rows.prefix.key(&key))?;
            let session = session
                .map(|row| table::session::decode(&row))
                .transpose()?;
            Ok(Some((table::identity::decode(&record)?, session)))
        })?;
        let Some((mut record, stored)) = found else {
            return Ok(None);
        };
        let session = stored.map(|stored| self.latest_session_state(&key, stored));
        if let Some(session) = &session {
            session.complete(&mut record);
        }
        Ok(Some((record, session)))
    }

    /// Returns the modules of a device, in the order of their ids.
    ///
    /// # Errors
    /// Fails on a database error or a corrupt row.
    pub fn modules(&self, device: &DeviceId) -> Result<Vec<IdentityRecord>, PartitionError> {
        let (from, to) = table::identity::module_range(device);
        let rows = self.read(|rows, _| {
            rows.scan(IDENTITY, &from, &to)
                .collect::<Result<Vec<_>, _>>()
        })?;
        rows.into_iter()
            .map(|(key, value)| Ok(self.with_session(table::identity::decode(&value)?, &key)))
            .collect()
    }

    /// Returns up to `limit` identities after `after`, each device followed by its modules.
    ///
    /// # Errors
    /// Fails on a database error or a corrupt row.
    pub fn identities(
        &self,
        after: Option<&Identity>,
        limit: usize,
    ) -> Result<Vec<IdentityRecord>, PartitionError> {
        let from = after.map(table::identity::after).unwrap_or_default();
        let rows = self.read(|rows, _| {
            rows.scan_from(IDENTITY, &from)
                .take(limit)
                .collect::<Result<Vec<_>, _>>()
        })?;
        rows.into_iter()
            .map(|(key, value)| Ok(self.with_session(table::identity::decode(&value)?, &key)))
            .collect()
    }

    /// Returns up to `limit` devices after `after` in id order, without modules.
    ///
    /// # Errors
    /// Fails on a database error or a corrupt row.
    pub fn devices(
        &self,
        after: Option<&DeviceId>,
        limit: usize,
    ) -> Result<Vec<IdentityRecord>, PartitionError> {
        let from = after.map(table::identity::after_device).unwrap_or_default();
        let rows = self.read(|rows, _| {
            let devices = rows.scan_from(IDENTITY, &from).filter(|row| {
                row.as_ref()
                    .map_or(true, |(key, _)| table::identity::is_device(key))
            });
            devices.take(limit).collect::<Result<Vec<_>, _>>()
        })?;
        rows.into_iter()
            .map(|(key, value)| Ok(self.with_session(table::identity::decode(&value)?, &key)))
            .collect()
    }

    /// Returns the stored counters, without scanning.
    pub fn statistics(&self) -> Statistics {
        let row = self.row();
        Statistics {
            total: row.devices,
            enabled: row.devices - row.disabled_devices,
            disabled: row.disabled_devices,
            modules: row.modules,
            connected: self.shared.sessions.read().devices() as u64,
        }
    }

    /// Completes the identity's record with the fields that a session writes there only when it ends.
    fn with_session(&self, mut record: IdentityRecord, key: &[u8]) -> IdentityRecord {
        if let Some(session) = self.shared.sessions.read().get(key) {
            session.complete(&mut record);
        }
        record
    }

    /// Returns the newer in-memory state of `stored`, if it is still the current session.
    fn latest_session_state(&self, key: &[u8], stored: SessionState) -> SessionState {
        let sessions = self.shared.sessions.read();
        let current = sessions
            .get(key)
            .filter(|state| state.epoch == stored.epoch);
        current.cloned().unwrap_or(stored)
    }
}
