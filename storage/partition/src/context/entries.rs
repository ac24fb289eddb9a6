//! Reads and writes key-value entries, including those that are kept for each identity.

use bincode::{Decode, Encode};
use roost_model::kv::{Key, Keyspace, MoveLock};
use roost_model::plain::Login;
use roost_model::{DeviceId, Identity, IdentityRecord};

use super::{Context, Stop};
use crate::error::PartitionError;
use crate::rejection::Rejection;
use crate::table::PARTITION;
use crate::table::entry::{self, ChildIndex};

impl Context<'_> {
    /// Reads a value from one of the state machine's own keyspaces.
    pub(crate) fn entry<T: Decode<()>>(&self, key: &Key) -> Result<Option<T>, PartitionError> {
        let row = self.tx.get(PARTITION, &entry::suffix(key))?;
        row.map(|row| entry::decode_internal(&row)).transpose()
    }

    pub(crate) fn put_entry(&mut self, key: &Key, value: &impl Encode) {
        self.tx.put(
            PARTITION,
            &entry::suffix(key),
            entry::encode_internal(value),
        );
    }

    pub(crate) fn delete_entry(&mut self, key: &Key) {
        self.tx.delete(PARTITION, &entry::suffix(key));
    }

    /// Deletes the entries whose keys begin with `prefix`, and returns the rest of each key.
    pub(crate) fn delete_entries(&mut self, prefix: &Key) -> Result<Vec<Vec<u8>>, PartitionError> {
        let from = entry::suffix(prefix);
        let to = entry::end_of_prefix(prefix);
        let rows = self.tx.rows(PARTITION, &from, &to);
        let suffixes = rows
            .map(|row| Ok(row?.0))
            .collect::<Result<Vec<_>, PartitionError>>()?;
        suffixes
            .iter()
            .for_each(|suffix| self.tx.delete(PARTITION, suffix));
        Ok(suffixes
            .iter()
            .map(|suffix| suffix[from.len()..].to_vec())
            .collect())
    }

    /// Updates the index of child devices, if it exists, after a device's parent scopes have changed.
    pub(crate) fn reparent(
        &mut self,
        device: &DeviceId,
        before: &[String],
        after: &[String],
    ) -> Result<(), PartitionError> {
        if before == after
            || self
                .entry::<ChildIndex>(&entry::child_index_key())?
                .is_none()
        {
            return Ok(());
        }
        for scope in before {
            self.delete_entry(&Key::of_child(scope, Some(device)));
        }
        for scope in after {
            self.put_entry(&Key::of_child(scope, Some(device)), &());
        }
        Ok(())
    }

    /// Replaces a device's login, and updates the number of devices per profile.
    pub(crate) fn put_login(
        &mut self,
        device: &DeviceId,
        login: Option<&Login>,
    ) -> Result<(), PartitionError> {
        let key = entry::key_of_device(Keyspace::Login, device);
        let before: Option<Login> = self.entry(&key)?;
        for (login, change) in [(before.as_ref(), -1), (login, 1)] {
            let Some(profile) = login.and_then(|login| login.profile.as_deref()) else {
                continue;
            };
            let key = Key::new(Keyspace::ProfileUse, profile);
            match self
                .entry::<u64>(&key)?
                .unwrap_or(0)
                .saturating_add_signed(change)
            {
                0 => self.delete_entry(&key),
                count => self.put_entry(&key, &count),
            }
        }
        match login {
            Some(login) => self.put_entry(&key, login),
            None => self.delete_entry(&key),
        }
        Ok(())
    }

    /// Fails with [`Rejection::Moving`] if the identity's device has a [`MoveLock`].
    pub(crate) fn check_not_moving(&self, record: &IdentityRecord) -> Result<(), Stop> {
        if self.is_moving(record)? {
            return Err(Rejection::Moving.into());
        }
        Ok(())
    }

    /// Returns whether the identity's device has a [`MoveLock`].
    pub(crate) fn is_moving(&self, record: &IdentityRecord) -> Result<bool, Stop> {
        let lock = if record.identity.is_module() {
            MoveLock::of(&self.existing(&Identity::device(record.identity.device.clone()))?)
        } else {
            MoveLock::of(record)
        };
        if let Some(MoveLock { key, value }) = lock
            && let Some(row) = self.tx.get(PARTITION, &entry::suffix(&key))?
        {
            return Ok(entry::decode(key, &row)?.value == value);
        }
        Ok(false)
    }

    /// Deletes the entries of an identity that is being deleted.
    pub(crate) fn delete_entries_of(
        &mut self,
        record: &IdentityRecord,
    ) -> Result<(), PartitionError> {
        let identity = &record.identity;
        let device = &record.identity.device;
        self.delete_entry(&entry::key_of_identity(Keyspace::History, identity));
        self.delete_entry(&entry::key_of_identity(Keyspace::CloseCauses, identity));
        self.delete_entry(&entry::key_of_identity(Keyspace::RetainedRefusal, identity));
        self.delete_entry(&entry::key_of_identity(Keyspace::LinkCredentials, identity));
        if self.rules.marks_pending_modules {
            self.delete_entry(&entry::key_of_identity(Keyspace::PendingModule, identity));
        }
        if identity.is_module() {
            return Ok(());
        }
        self.reparent(device, &record.parent_scopes, &[])?;
        self.delete_entry(&MoveLock::key(device));
        self.record_deleted_device(record)?;
        self.delete_entry(&entry::key_of_device(Keyspace::LastMessage, device));
        self.delete_entry(&Key::of_intermediates(device));
        // A device keeps a login, with or without a profile, once it has had one.
        if self
            .entry::<Login>(&entry::key_of_device(Keyspace::Login, device))?
            .is_some()
        {
            self.flush_pending_wills(device)?;
            self.put_login(device, None)?;
            self.delete_entries(&Key::of_device(Keyspace::KeptSession, device, &[]))?;
        }
        self.delete_retained_of(device)
    }
}
