//! The time of a device's last telemetry.
//!
//! A session has that time in memory, so a message costs no write. It is saved for the device when the session ends.

use roost_model::kv::{Key, Keyspace};
use roost_model::{DeviceId, Level, Timestamp};

use super::Context;
use crate::error::PartitionError;
use crate::session::SessionState;
use crate::table::{IDENTITY, entry, identity};

impl Context<'_> {
    /// Returns when the device or one of its modules last sent telemetry.
    pub(crate) fn last_message_at(&self, device: &DeviceId) -> Result<Timestamp, PartitionError> {
        let saved: Option<Timestamp> =
            self.entry(&entry::key_of_device(Keyspace::LastMessage, device))?;
        let current = self
            .sessions
            .read()
            .last_message_at(identity::device_key(device));
        Ok(current.max(saved.unwrap_or(Timestamp::NEVER)))
    }

    /// Saves the time of an ended session's last telemetry. `key` is its identity key.
    pub(crate) fn save_last_message(
        &mut self,
        key: &[u8],
        session: &SessionState,
    ) -> Result<(), PartitionError> {
        let Some(at) = session
            .last_message_at()
            .filter(|_| self.level >= Level::V0_4)
        else {
            return Ok(());
        };
        // The sessions of a deleted device's modules end after the device is gone.
        if identity::is_device(key) || self.tx.get(IDENTITY, identity::device_part(key))?.is_some()
        {
            self.advance_last_message(key, at)?;
        }
        Ok(())
    }

    /// Records telemetry that an identity sent without a session.
    pub(crate) fn record_sessionless_message(
        &mut self,
        key: &[u8],
        at: Timestamp,
    ) -> Result<(), PartitionError> {
        if self.level < Level::V0_4 {
            return Ok(());
        }
        if let Some(mut sender) = self.identity_by_key(key)?
            && sender.last_activity_at < at
        {
            sender.last_activity_at = at;
            self.put_identity(&sender);
        }
        self.advance_last_message(key, at)
    }

    fn advance_last_message(&mut self, key: &[u8], at: Timestamp) -> Result<(), PartitionError> {
        let key = Key::new(Keyspace::LastMessage, identity::device_part(key));
        if self.entry::<Timestamp>(&key)? < Some(at) {
            self.put_entry(&key, &at);
        }
        Ok(())
    }
}
