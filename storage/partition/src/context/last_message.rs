//! The time of a device's last telemetry.
//!
//! A session has that time in memory, so a message costs no write. It is saved for the device when the session ends.

use roost_model::kv::{Key, Keyspace};
use roost_model::{DeviceId, EdgeScope, Identity, Timestamp};

use super::Context;
use crate::error::PartitionError;
use crate::session::SessionState;
use crate::table::{IDENTITY, PARTITION, entry, identity};

impl Context<'_> {
    /// Returns when the device or one of its modules last sent telemetry.
    pub(crate) fn last_message_at(&self, device: &DeviceId) -> Result<Timestamp, PartitionError> {
        let saved: Option<Timestamp> =
            self.entry(&entry::key_of_device(Keyspace::LastMessage, device))?;
        let sessions = self.sessions.read();
        Ok(sessions.last_message_at(identity::device_key(device), saved))
    }

    /// Saves the time of an ended session's last telemetry. `key` is its identity key.
    pub(crate) fn save_last_message(
        &mut self,
        key: &[u8],
        session: &SessionState,
    ) -> Result<(), PartitionError> {
        let Some(at) = session
            .last_message_at()
            .filter(|_| self.rules.saves_last_messages)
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
        if !self.rules.saves_last_messages {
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

    /// Records that the gateway with this scope has relayed a message, which may be stored in another partition.
    pub(crate) fn record_relay(
        &mut self,
        scope: &str,
        at: Timestamp,
    ) -> Result<(), PartitionError> {
        let Ok(parsed) = EdgeScope::parse(scope) else {
            return Ok(());
        };
        let gateway = Identity::device(parsed.device);
        let record = self.identity(&gateway)?;
        if record.is_none_or(|record| record.device_scope.as_deref() != Some(scope)) {
            return Ok(());
        }
        self.advance_last_message(identity::device_key(&gateway.device), at.min(self.at))?;
        // The stream has no event of the gateway, so the change feed must prompt the leader to clear its alarms.
        let alarms = Key::of_device(Keyspace::Alarm, &gateway.device, &[]);
        let (from, to) = (entry::suffix(&alarms), entry::end_of_prefix(&alarms));
        if !self.tx.collect(PARTITION, &from, &to)?.is_empty() {
            self.record_change(&gateway);
        }
        Ok(())
    }

    /// Returns whether `time` was taken after `earlier`.
    pub(crate) fn is_later(&self, time: Timestamp, earlier: Timestamp) -> bool {
        time > earlier || self.rules.follows_clock && time.follows(earlier, self.at)
    }

    fn advance_last_message(&mut self, key: &[u8], at: Timestamp) -> Result<(), PartitionError> {
        let key = Key::new(Keyspace::LastMessage, identity::device_part(key));
        let saved = self.entry::<Timestamp>(&key)?;
        if saved.is_none_or(|saved| self.is_later(at, saved)) {
            self.put_entry(&key, &at);
        }
        Ok(())
    }
}
