//! Logins and retained messages of plain MQTT devices. All calls fail with 503001 when a partition has no leader.

use std::collections::BTreeMap;

use bincode::Decode;
use futures::future::{join_all, try_join_all};
use roost_model::document::{MqttLimits, MqttSettings};
use roost_model::kv::{Entry, Key, Keyspace};
use roost_model::plain::{
    self, Login, PasswordHash, Retained, RetainedCursor, RetainedPage, TopicRange,
};
use roost_model::{
    DeviceId, ErrorCode, Identity, Level, PartitionId, Precondition, SequenceNumber, codec,
};

use super::HubClient;
use crate::node::random;
use crate::wire::entries::{EntryWrite, FindRetained, LoginView, ReadLogin, SetLogins};
use crate::wire::error::HubError;

const PAGE_ENTRIES: usize = 1000;
/// A request for retained messages ends with the range that reaches this size.
const MAX_RANGES_BYTES: usize = 256 << 10;
/// The bytes counted for each range in addition to its text.
const RANGE_OVERHEAD_BYTES: usize = 32;
/// Below level 8, the number of single topics that are read concurrently.
const CONCURRENT_TOPICS: usize = 8;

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
        if self.context.has_documents() {
            return self
                .ask(self.try_partition_of(&identity)?, ReadLogin(device.clone()))
                .await;
        }
        let record = self.identity(&identity).await?.record;
        Ok(LoginView {
            login: None,
            etag: record.etag,
            is_enabled: record.is_enabled(),
        })
    }

    /// Replaces logins, each with a precondition on its identity's ETag, and returns the results in order. The errors
    /// are 404001, 412001, and 409000 before the cluster's upgrade is finished. Revoked sessions are closed before this
    /// returns.
    pub async fn set_logins(
        &self,
        logins: Vec<(DeviceId, Login, Precondition)>,
    ) -> Vec<Result<(), HubError>> {
        let mut results = vec![self.require_level(Level::DOCUMENTS, "plain MQTT"); logins.len()];
        let mut by_partition: BTreeMap<PartitionId, (Vec<usize>, Vec<_>)> = BTreeMap::new();
        for (position, (device, login, precondition)) in logins
            .into_iter()
            .enumerate()
            .filter(|(position, _)| results[*position].is_ok())
        {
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
        let counts = try_join_all(Vec::from_iter(self.all_partitions().map(read))).await?;
        counts.iter().flatten().flatten().map(decode::<u64>).sum()
    }

    /// Hashes a password with a new salt. Passwords that the hub generated randomly use a fast hash.
    pub async fn hash_password(
        &self,
        password: Vec<u8>,
        is_generated: bool,
    ) -> Result<PasswordHash, HubError> {
        let [salt @ .., _, _, _, _] = random::next_16_bytes()?;
        if is_generated {
            return Ok(PasswordHash::of_generated(&password, salt));
        }
        self.context
            .node
            .passwords
            .run(self.context.hub.id(), move || {
                PasswordHash::of_chosen(&password, salt)
            })
            .await
    }

    /// Returns the next page of a partition's retained messages and tombstones whose topics start with `prefix`, in
    /// byte order. An empty page marks the end.
    pub async fn list_retained(
        &self,
        partition: PartitionId,
        prefix: &str,
        after: Option<&str>,
    ) -> Result<Vec<Retained>, HubError> {
        let prefix = prefix.as_bytes();
        let after = after.map(str::as_bytes);
        let entries = self
            .list_entries(partition, Keyspace::Retained, prefix, after, PAGE_ENTRIES)
            .await?;
        entries.iter().map(decode).collect()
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
        let mut page = if self.level() >= Level::V0_5 {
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
            self.ask(partition, request).await?
        } else {
            let after = from.after.as_deref();
            self.find_retained_singly(partition, ranges, after).await?
        };
        page.next.range += from.range;
        for (range, _) in &mut page.rows {
            *range += from.range;
        }
        Ok(page)
    }

    /// Does the work of [`FindRetained`] with the requests of level 6, for the first range or the first few topics.
    async fn find_retained_singly(
        &self,
        partition: PartitionId,
        ranges: &[TopicRange],
        after: Option<&str>,
    ) -> Result<RetainedPage, HubError> {
        if let Some(range @ TopicRange::Prefix { prefix, .. }) = ranges.first() {
            let rows = self.list_retained(partition, prefix, after).await?;
            let next = rows.last().map_or(RetainedCursor::at(1), |last| {
                RetainedCursor::after(0, &last.topic)
            });
            let rows = rows.into_iter().filter(|row| range.contains(&row.topic));
            let rows = rows.map(|row| (0, row)).collect();
            return Ok(RetainedPage { rows, next });
        }
        let mut reads = Vec::new();
        for range in ranges.iter().take(CONCURRENT_TOPICS) {
            let TopicRange::Exact(topic) = range else {
                break;
            };
            let key = Key::new(Keyspace::Retained, topic.as_str());
            reads.push(self.read_entries(partition, vec![key]));
        }
        let next = RetainedCursor::at(reads.len());
        let mut rows = Vec::new();
        for (index, entries) in try_join_all(reads).await?.iter().enumerate() {
            for entry in entries.iter().flatten() {
                let row: Retained = decode(entry)?;
                if index > 0 || after < Some(row.topic.as_str()) {
                    rows.push((index, row));
                }
            }
        }
        Ok(RetainedPage { rows, next })
    }

    /// Removes the retained messages of these topics from a partition, unless newer ones have replaced them.
    pub async fn remove_retained(
        &self,
        partition: PartitionId,
        topics: Vec<(String, SequenceNumber)>,
    ) -> Result<(), HubError> {
        self.write_entries(partition, EntryWrite::RemoveRetained(topics))
            .await
            .map(drop)
    }
}

/// Decodes an entry that the state machine has written.
pub(super) fn decode<T: Decode<()>>(entry: &Entry) -> Result<T, HubError> {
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
