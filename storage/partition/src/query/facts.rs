//! The fields that the registry and the session add to a twin. Read only when a query needs them.

use bytes::Bytes;
use roost_model::kv::{Key, Keyspace};
use roost_model::{IdentityRecord, Status, Timestamp};

use super::RowSource;
use crate::error::PartitionError;
use crate::table::queue::{self, QueueHeader};
use crate::table::{self, IDENTITY, PARTITION, QUEUE, entry};

/// The registry and session fields of one identity.
#[derive(Debug)]
pub(super) struct IdentityFields {
    /// The identity's record, with the timestamps and model of any attached session.
    pub(super) record: IdentityRecord,
    /// The device's status, which its modules inherit.
    pub(super) status: Status,
    pub(super) connected: bool,
}

impl RowSource<'_> {
    /// Reads an identity's registry and session fields, if it exists.
    pub(super) fn facts(
        &self,
        key: &[u8],
        prefetched: Option<&[u8]>,
    ) -> Result<Option<IdentityFields>, PartitionError> {
        let stored = match prefetched {
            Some(bytes) => Some(Bytes::copy_from_slice(bytes)),
            None => self.view.get(IDENTITY, &self.prefix.key(key))?,
        };
        let Some(bytes) = stored else {
            return Ok(None);
        };
        let mut record = table::identity::decode(&bytes)?;
        let status = record.effective_status(|_| self.device_of(key).map(Some))?;
        let sessions = self.sessions.read();
        let session = sessions.get(key);
        if let Some(session) = session {
            session.complete(&mut record);
        }
        let connected = session.is_some() || sessions.complete_from_clients(key, &mut record);
        Ok(Some(IdentityFields {
            connected,
            record,
            status,
        }))
    }

    /// Returns the identity's queue depth, including locked messages.
    pub(super) fn queue_depth(&self, key: &[u8]) -> Result<u32, PartitionError> {
        let suffix = queue::header_suffix(key);
        match self.view.get(QUEUE, &self.prefix.key(&suffix))? {
            Some(bytes) => Ok(QueueHeader::decode(&bytes)?.depth),
            None => Ok(0),
        }
    }

    /// Returns when the device or one of its modules last sent telemetry.
    pub(super) fn last_message_at(&self, device: &[u8]) -> Result<Timestamp, PartitionError> {
        let suffix = entry::suffix(&Key::new(Keyspace::LastMessage, device));
        let saved = self.view.get(PARTITION, &self.prefix.key(&suffix))?;
        let saved = saved.map(|row| entry::decode_internal(&row)).transpose()?;
        Ok(self.sessions.read().last_message_at(device, saved))
    }

    fn device_of(&self, module_key: &[u8]) -> Result<IdentityRecord, PartitionError> {
        let device = table::identity::device_part(module_key);
        let row = self.view.get(IDENTITY, &self.prefix.key(device))?;
        match row {
            Some(bytes) => table::identity::decode(&bytes),
            None => Err(PartitionError::row("identity", "a module has no device")),
        }
    }
}
