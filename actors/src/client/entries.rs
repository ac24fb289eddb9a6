//! [Key-value entries](roost_model::kv) in the hub's partitions. All reads are linearizable, and all calls fail with
//! 503001 when the partition has no leader.

mod quota;

use std::ops::Range;

use roost_model::kv::{Entry, Key, Keyspace, Transaction};
use roost_model::{DeviceId, ETag, ErrorCode, PartitionId, SequenceNumber, partition_of};
use roost_partition::Gaps;

use super::HubClient;
use crate::wire::entries::{
    CountEntries, EntryWrite, ListEntries, ReadEntries, ReadEntryPage, WriteEntries,
};
use crate::wire::error::HubError;
use crate::wire::events::ReadGaps;

/// The most keys in one request of [`HubClient::read_entry_page`].
const PAGE_KEYS: usize = 1024;

impl HubClient {
    /// Returns the partition of the device `name`, ignoring case. Invalid device ids map to partition 0.
    pub fn partition_of_name(&self, name: &str) -> PartitionId {
        DeviceId::parse(name).map_or(PartitionId(0), |id| {
            partition_of(&id, self.partition_count())
        })
    }

    /// Returns whether this node leads a partition at the hub's primary site, and so does its background work. The
    /// result may be stale.
    pub fn leads(&self, partition: PartitionId) -> bool {
        self.context.leader_replica(partition).is_some()
    }

    /// Returns the entry for each key, in order.
    pub async fn read_entries(
        &self,
        partition: PartitionId,
        keys: Vec<Key>,
    ) -> Result<Vec<Option<Entry>>, HubError> {
        self.ask(partition, ReadEntries(keys)).await
    }

    /// Like [`HubClient::read_entries`], for entries that may be large. Returns those of the leading keys: at least one,
    /// and about 1 MiB at most.
    pub async fn read_entry_page(
        &self,
        partition: PartitionId,
        keys: &[Key],
    ) -> Result<Vec<Option<Entry>>, HubError> {
        let leading = keys.iter().take(PAGE_KEYS).cloned().collect();
        self.ask(partition, ReadEntryPage(leading)).await
    }

    /// Returns up to `limit` entries (about 1 MiB at most) whose keys start with `prefix` and follow `after`. Only an
    /// empty list marks the end.
    pub async fn list_entries(
        &self,
        partition: PartitionId,
        keyspace: Keyspace,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Entry>, HubError> {
        let request = ListEntries {
            prefix: Key::new(keyspace, prefix),
            after: after.map(<[u8]>::to_vec),
            limit: limit.try_into().unwrap_or(u32::MAX),
        };
        self.ask(partition, request).await
    }

    /// Counts the entries whose keys start with `prefix`. The leader scans all of them.
    pub async fn count_entries(
        &self,
        partition: PartitionId,
        keyspace: Keyspace,
        prefix: &[u8],
    ) -> Result<u64, HubError> {
        self.ask(partition, CountEntries(Key::new(keyspace, prefix)))
            .await
    }

    /// Returns whether `range` lies in one of the [recorded gaps](Self::recorded_gaps).
    pub async fn is_gap(
        &self,
        partition: PartitionId,
        range: Range<SequenceNumber>,
    ) -> Result<bool, HubError> {
        Ok(self.recorded_gaps(partition).await?.contains(&range))
    }

    /// Returns the latest ranges of event numbers that were skipped, and those before the hub's first event. Releases
    /// before 0.6 did not record theirs.
    pub async fn recorded_gaps(&self, partition: PartitionId) -> Result<Gaps, HubError> {
        let gaps = self.ask(partition, ReadGaps).await?;
        Ok(self.context.with_initial_gap(gaps))
    }

    /// Runs a transaction, and returns the entity tag of the entries that it wrote.
    ///
    /// # Errors
    /// 412001 when a condition fails. 413001 if a value is too large, 403002 if a keyspace's quota is exceeded. After
    /// 503001 the transaction may have run.
    pub async fn commit(
        &self,
        partition: PartitionId,
        transaction: Transaction,
    ) -> Result<ETag, HubError> {
        let _quota_guard = self.check_bounds(&transaction).await?;
        let written = self
            .ask(partition, WriteEntries(EntryWrite::Commit(transaction)))
            .await;
        written.map_err(|error| match error.code() {
            ErrorCode::PreconditionFailed => {
                HubError::new(error.code(), "the entry has changed since it was read")
            }
            _ => error,
        })
    }
}
