//! The time of a device's last telemetry.
//!
//! A session has that time in memory, so a message costs no write. It is saved for the device when the session ends.

use roost_model::kv::{Key, Keyspace};
use roost_model::telemetry::ReadingQuery;
use roost_model::{DeviceId, EdgeScope, Identity, IdentityRecord, SequenceNumber, Timestamp};

use super::Context;
use crate::error::PartitionError;
use crate::session::SessionState;
use crate::table::entry::DeletedDevice;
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

    /// Remembers a device that is being deleted, if a report could miss that it has been silent.
    pub(crate) fn record_deleted_device(
        &mut self,
        record: &IdentityRecord,
    ) -> Result<(), PartitionError> {
        if !self.rules.records_deleted_devices {
            return Ok(());
        }
        let id = record.identity.device.clone();
        let end = match record.is_enabled() {
            true => self.at,
            false => record.status_updated_at,
        };
        let start = self.last_message_at(&id)?;
        if !start.is_never() && end.since(start) > ReadingQuery::MIN_MARGIN {
            let (key, silence) = (DeletedDevice::key(self.row.next, id.as_str()), start..end);
            self.put_entry(&key, &DeletedDevice { id, silence });
        }
        Ok(())
    }

    /// Forgets the deleted devices whose events all precede `end`.
    pub(super) fn trim_deleted_devices(
        &mut self,
        end: SequenceNumber,
    ) -> Result<(), PartitionError> {
        if !self.rules.records_deleted_devices {
            return Ok(());
        }
        let [from, to] = [SequenceNumber::FIRST, end.next()]
            .map(|next| entry::suffix(&DeletedDevice::key(next, "")));
        let rows: Vec<_> = self
            .tx
            .rows(PARTITION, &from, &to)
            .collect::<Result<_, _>>()?;
        for (suffix, _) in rows {
            self.tx.delete(PARTITION, &suffix);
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
