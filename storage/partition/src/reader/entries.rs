//! Reads key-value entries. All methods here block on the disk, and fail on a database error or a corrupt row.

use bincode::Decode;
use roost_model::history::{Connection, ConnectionEnd};
use roost_model::issued::DeviceCertificates;
use roost_model::kv::{Entry, Key, Keyspace};
use roost_model::plain::{Login, RetainedLimits};
use roost_model::{DetachReason, DeviceId, Identity, SequenceNumber, Timestamp};

use super::Reader;
use crate::error::PartitionError;
use crate::history;
use crate::table::PARTITION;
use crate::table::entry::{self, ChildIndex, DeletedDevice, RefusedRecords};
use crate::table::gaps::Gaps;
use crate::table::window::Window;

/// A page ends with the entry that reaches this size.
const PAGE_BYTES: usize = 1 << 20;

impl Reader {
    pub fn entry(&self, key: &Key) -> Result<Option<Entry>, PartitionError> {
        let row = self.read(|rows, _| Ok(rows.get(PARTITION, &entry::suffix(key))?))?;
        row.map(|row| entry::decode(key.clone(), &row)).transpose()
    }

    /// Returns the record of the certificates that the hub has issued to a device.
    pub fn certificates(
        &self,
        device: &DeviceId,
    ) -> Result<Option<DeviceCertificates>, PartitionError> {
        self.internal_entry(&DeviceCertificates::key(device))
    }

    /// Returns the latest ranges of event numbers that forks have recorded as skipped.
    pub fn gaps(&self) -> Result<Gaps, PartitionError> {
        Ok(self.internal_entry(&Gaps::key())?.unwrap_or_default())
    }

    /// Like [`Self::gaps`], and includes the numbers before an additional hub's first event until that is trimmed. Only
    /// the cluster that created the hub has recorded them.
    pub fn gaps_from_start(&self) -> Result<Gaps, PartitionError> {
        let first = self.read(|rows, row| {
            // Each event has bytes, so a stream with fewer bytes than numbers did not start at 0.
            if row.trimmed_bytes > 0 || row.begin.get() <= row.appended_bytes {
                return Ok(None);
            }
            // `trimmed_bytes` misses a trim within the first window, which then starts before `begin`.
            let window = Window::first_ending_after(rows, row.begin)?;
            Ok(Some(window.map_or(row.begin, |window| {
                window.range.start.min(row.begin)
            })))
        })?;
        let mut gaps = self.gaps()?;
        gaps.merge(first.map(|first| SequenceNumber::FIRST..first).as_slice());
        Ok(gaps)
    }

    /// Returns the entry of each key, in order, until they fill a page.
    pub fn entry_page(&self, keys: &[Key]) -> Result<Vec<Option<Entry>>, PartitionError> {
        let mut found = Vec::new();
        let mut bytes = 0;
        for key in keys {
            let entry = self.entry(key)?;
            bytes += entry.as_ref().map_or(0, |entry| entry.value.len());
            found.push(entry);
            if bytes >= PAGE_BYTES {
                break;
            }
        }
        Ok(found)
    }

    /// Returns a page of entries with `prefix`, starting after `after`. Only an empty page marks the end.
    pub fn entries(
        &self,
        prefix: &Key,
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Entry>, PartitionError> {
        let (from, to) = entry::range_after(prefix, after);
        self.read(|rows, _| {
            let mut found = Vec::new();
            let mut bytes = 0;
            for row in rows.scan(PARTITION, &from, &to).take(limit) {
                let (suffix, value) = row?;
                found.push(entry::decode(
                    Key::new(prefix.keyspace, entry::key_bytes(&suffix)),
                    &value,
                )?);
                bytes += suffix.len() + value.len();
                if bytes >= PAGE_BYTES {
                    break;
                }
            }
            Ok(found)
        })
    }

    /// Returns the number of entries that begin with `prefix`. It reads them all.
    pub fn count_entries(&self, prefix: &Key) -> Result<u64, PartitionError> {
        let from = entry::suffix(prefix);
        let to = entry::end_of_prefix(prefix);
        self.read(|rows, _| {
            rows.scan(PARTITION, &from, &to)
                .map(|row| row.map(|_| 1))
                .sum()
        })
    }

    pub fn login(&self, device: &DeviceId) -> Result<Option<Login>, PartitionError> {
        self.internal_entry(&entry::key_of_device(Keyspace::Login, device))
    }

    /// Returns when the device or one of its modules last sent telemetry.
    pub fn last_message_at(&self, device: &DeviceId) -> Result<Timestamp, PartitionError> {
        // Locked first, so that a session cannot end between the two reads.
        let sessions = self.shared.sessions.read();
        let saved = self.internal_entry(&entry::key_of_device(Keyspace::LastMessage, device))?;
        Ok(sessions.last_message_at(device.as_str().as_bytes(), saved))
    }

    /// Returns a page of the remembered deleted devices, each with the key bytes at which the next page starts.
    pub(crate) fn deleted_devices(
        &self,
        after: &[u8],
        limit: usize,
    ) -> Result<Vec<(Vec<u8>, DeletedDevice)>, PartitionError> {
        let (from, to) = entry::range_after(&Key::new(Keyspace::DeletedDevice, ""), Some(after));
        self.read(|rows, _| {
            let page = rows.scan(PARTITION, &from, &to).take(limit).map(|row| {
                let (suffix, value) = row?;
                Ok((
                    entry::key_bytes(&suffix).to_vec(),
                    entry::decode_internal(&value)?,
                ))
            });
            page.collect()
        })
    }

    /// Returns the time before which a device may have changed its customer without a record of that.
    pub(crate) fn handovers_since(&self) -> Result<Timestamp, PartitionError> {
        let stored = self.internal_entry(&entry::handovers_since_key())?;
        Ok(stored.unwrap_or(Timestamp::MAX))
    }

    /// Returns the retained-message limits, or `None` if the defaults apply.
    pub fn retained_limits(&self) -> Result<Option<RetainedLimits>, PartitionError> {
        self.internal_entry(&entry::retained_limits_key())
    }

    /// Returns whether the delay of a pending will ends in `since..=now`.
    pub fn has_due_will(&self, since: Timestamp, now: Timestamp) -> Result<bool, PartitionError> {
        let (from, to) = entry::due_wills(since, now);
        self.read(|rows, _| {
            let first = rows.scan(PARTITION, &from, &to).next().transpose()?;
            Ok(first.is_some())
        })
    }

    /// Returns whether [`Keyspace::Child`] has all devices.
    pub fn has_child_index(&self) -> Result<bool, PartitionError> {
        Ok(self.internal_entry(&entry::child_index_key())? == Some(ChildIndex::Complete))
    }

    /// Returns an identity's last connections, the newest first; `None` if there is no such identity.
    pub fn connections(
        &self,
        identity: &Identity,
    ) -> Result<Option<Vec<Connection>>, PartitionError> {
        let stored = self.internal_entry(&entry::key_of_identity(Keyspace::History, identity))?;
        let mut connections: Vec<Connection> = stored.unwrap_or_default();
        let Some((record, session)) = self.identity_with_session(identity)? else {
            return Ok(None);
        };
        history::fill_in_ends(
            &mut connections,
            &record,
            session.map(|session| session.epoch),
        );
        // Restores and module deletions end client sessions without updating the history.
        for connection in connections.iter_mut().filter(|item| item.end.is_none()) {
            let client = connection
                .client
                .clone()
                .map(|id| Identity::module(identity.device.clone(), id));
            if client.is_some_and(|client| self.session(&client).is_none()) {
                connection.end = Some((
                    connection.from,
                    ConnectionEnd::Detached(DetachReason::Revoked),
                ));
            }
        }
        connections.reverse();
        Ok(Some(connections))
    }

    /// Returns the range of refused retained publishes in the identity's most recent session with a refusal.
    pub(crate) fn refused_records(
        &self,
        identity: &Identity,
    ) -> Result<Option<RefusedRecords>, PartitionError> {
        self.internal_entry(&entry::key_of_identity(Keyspace::RetainedRefusal, identity))
    }

    pub(super) fn internal_entry<T: Decode<()>>(
        &self,
        key: &Key,
    ) -> Result<Option<T>, PartitionError> {
        self.read(|rows, _| entry::read(rows, key))
    }
}
