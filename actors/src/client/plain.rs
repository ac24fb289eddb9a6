//! Logins and retained messages of plain MQTT devices. All calls fail with 503001 when a partition has no leader.

use std::collections::BTreeMap;

use bincode::Decode;
use futures::future::{join_all, try_join_all};
use roost_model::document::{MqttLimits, MqttSettings};
use roost_model::kv::{Entry, Key, Keyspace};
use roost_model::plain::{self, Login, RetainedCursor, RetainedPage, TopicRange};
use roost_model::{
    DeviceId, ErrorCode, Identity, PartitionId, Precondition, SequenceNumber, codec,
};

use super::HubClient;
use crate::wire::entries::{
    EntryWrite, FindRetained, LoginView, ReadLogin, SetLogins, WriteEntries,
};
use crate::wire::error::HubError;

const PAGE_ENTRIES: usize = 1000;
/// A request for retained messages ends with the range that reaches this size.
const MAX_RANGES_BYTES: usize = 256 << 10;
/// The bytes counted for each range in addition to its text.
const RANGE_OVERHEAD_BYTES: usize = 32;

impl HubClient {
    /// The section `mqtt` of the hub's settings.
    pub fn mqtt_settings(&self) -> MqttSettings {
        self.context.section().unwrap_or_default()
    }

    /// Returns the MQTT limits on messages, filters and connections.
    pub fn mqtt_limits(&self) -> MqttLimits {
        self.context.section().unwrap_or_default()
    }

    /// Returns a device's login.
    ///
    /// # Errors
    /// 404001 when there is no such device.
    pub async fn login(&self, device: &DeviceId) -> Result<LoginView, HubError> {
        let identity = Identity::device(device.clone());
        self.ask(self.try_partition_of(&identity)?, ReadLogin(device.clone()))
            .await
    }

    /// Replaces logins, each with a precondition on its identity's ETag, and returns the results in order. The errors
    /// are 404001 and 412001. Revoked sessions are closed before this returns.
    pub async fn set_logins(
        &self,
        logins: Vec<(DeviceId, Login, Precondition)>,
    ) -> Vec<Result<(), HubError>> {
        let mut results = vec![Ok(()); logins.len()];
        let mut by_partition: BTreeMap<PartitionId, (Vec<usize>, Vec<_>)> = BTreeMap::new();
        for (position, (device, login, precondition)) in logins.into_iter().enumerate() {
            let (positions, logins) = by_partition
                .entry(self.partition_of_name(device.as_str()))
                .or_default();
            positions.push(position);
            logins.push((device, login, precondition));
        }
        let requests =
            by_partition
                .into_iter()
                .map(|(partition, (positions, logins))| async move {
                    (positions, self.ask(partition, SetLogins(logins)).await)
                });
        for (positions, response) in join_all(Vec::from_iter(requests)).await {
            for (index, position) in positions.into_iter().enumerate() {
                let failure = response
                    .as_ref()
                    .map(|all| all.get(index).cloned().flatten());
                results[position] = match failure {
                    Ok(failure) => failure.map_or(Ok(()), |failure| Err(failure.into())),
                    Err(error) => Err(error.clone()),
                };
            }
        }
        results
    }

    /// Returns the next page of a partition's logins, sorted by device. An empty page marks the end.
    pub async fn list_logins(
        &self,
        partition: PartitionId,
        after: Option<&DeviceId>,
    ) -> Result<Vec<(DeviceId, Login)>, HubError> {
        let after = after.map(|device| device.as_str().as_bytes());
        let entries = self
            .list_entries(partition, Keyspace::Login, &[], after, PAGE_ENTRIES)
            .await?;
        let logins = entries.iter().map(|entry| {
            let device =
                DeviceId::parse(&String::from_utf8_lossy(&entry.key.bytes)).map_err(unreadable)?;
            Ok((device, decode(entry)?))
        });
        logins.collect()
    }

    /// Counts the devices that use `profile`.
    pub async fn profile_use(&self, profile: &str) -> Result<u64, HubError> {
        let read =
            |partition| self.read_entries(partition, vec![Key::new(Keyspace::ProfileUse, profile)]);
        let counts = try_join_all(Vec::from_iter(self.partitions().map(read))).await?;
        counts.iter().flatten().flatten().map(decode::<u64>).sum()
    }

    /// Returns the page at `from` of a partition's retained messages and tombstones in `ranges`. It can be empty without
    /// being the last.
    pub async fn find_retained(
        &self,
        partition: PartitionId,
        ranges: &[TopicRange],
        from: &RetainedCursor,
    ) -> Result<RetainedPage, HubError> {
        let ranges = ranges.get(from.range..).unwrap_or_default();
        let mut bytes = 0;
        let ranges = ranges.iter().take_while(|range| {
            let has_room = bytes < MAX_RANGES_BYTES;
            bytes += range.size() + RANGE_OVERHEAD_BYTES;
            has_room
        });
        let request = FindRetained {
            ranges: ranges.cloned().collect(),
            after: from.after.clone(),
        };
        let mut page = self.ask(partition, request).await?;
        page.next.range += from.range;
        for (range, _) in &mut page.rows {
            *range += from.range;
        }
        Ok(page)
    }

    /// Removes the retained messages of these topics from a partition, unless newer ones have replaced them.
    pub async fn remove_retained(
        &self,
        partition: PartitionId,
        topics: Vec<(String, SequenceNumber)>,
    ) -> Result<(), HubError> {
        self.ask(partition, WriteEntries(EntryWrite::RemoveRetained(topics)))
            .await
            .map(drop)
    }
}

/// Decodes an entry that the state machine has written.
fn decode<T: Decode<()>>(entry: &Entry) -> Result<T, HubError> {
    codec::decode(plain::VERSION, &entry.value)
        .map(|(_, value)| value)
        .map_err(unreadable)
}

fn unreadable(error: impl std::fmt::Display) -> HubError {
    HubError::new(
        ErrorCode::ServerError,
        format!("a stored entry cannot be read: {error}"),
    )
}
