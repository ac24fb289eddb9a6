//! An audit log in the key-value entries of one partition.
//!
//! | key | value |
//! |---|---|
//! | the log's tag | version, the first number, the next number |
//! | the tag and a number, big-endian | version, an operation as JSON |
//!
//! Every write compares and swaps the first row, so entry numbers have no gaps and follow the commit order.

use std::sync::Arc;
use std::time::Duration;

use roost_actors::HubClient;
use roost_model::feed::Operation;
use roost_model::kv::{Key, Keyspace, Transaction};
use roost_model::{ETag, ErrorCode, PartitionId, Timestamp};

use crate::error::MonitorError;
use crate::merge::{CHUNK_ENTRIES, Chunk, Entry};

/// How long a change is kept.
const RETENTION: Duration = Duration::from_secs(90 * 24 * 3600);
/// The capacity of one log. The oldest changes are evicted first.
const MAX_CHANGES: u64 = 50_000;
/// Maximum number of expired changes that one transaction deletes.
const MAX_DELETIONS: usize = 200;
const VERSION: u8 = 1;

/// The two logs of a hub.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LogKind {
    /// Changes to policies, CAs, routes, settings and nodes.
    Settings = 0,
    /// Changes to identities, files, jobs and streams.
    Frequent = 1,
}

#[derive(Debug, Clone)]
pub(crate) struct AuditLog {
    hub: HubClient,
    kind: LogKind,
}

/// The range of entry numbers in a log.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Head {
    pub(crate) first: u64,
    pub(crate) next: u64,
    etag: Option<ETag>,
}

impl LogKind {
    pub(crate) const ALL: [LogKind; 2] = [LogKind::Settings, LogKind::Frequent];
}

impl AuditLog {
    pub(crate) fn new(hub: HubClient, kind: LogKind) -> Self {
        AuditLog { hub, kind }
    }

    pub(crate) fn kind(&self) -> LogKind {
        self.kind
    }

    /// Returns whether the log is a copy of another site's, and will stay one.
    pub(crate) fn is_read_only(&self) -> bool {
        !self.hub.cluster_hub().site_role().claims_primary()
    }

    pub(crate) fn partition(&self) -> PartitionId {
        self.hub.partition_of_name("audit")
    }

    pub(crate) async fn head(&self) -> Result<Head, MonitorError> {
        let Some((etag, value)) = self.value(self.head_key()).await? else {
            return Ok(Head::default());
        };
        let numbers = value.strip_prefix(&[VERSION]).and_then(|rest| {
            let (first, next) = rest.split_first_chunk()?;
            Some((
                u64::from_be_bytes(*first),
                u64::from_be_bytes(next.try_into().ok()?),
            ))
        });
        let (first, next) = numbers.ok_or_else(decode_error)?;
        Ok(Head {
            first,
            next,
            etag: Some(etag),
        })
    }

    /// Appends encoded operations, unless the log has changed since `head` was read.
    pub(crate) async fn append(&self, head: Head, values: &[Vec<u8>]) -> Result<(), MonitorError> {
        let next = head.next + values.len() as u64;
        let mut transaction =
            self.replace_head(head, head.first.max(next.saturating_sub(MAX_CHANGES)), next);
        for (number, value) in (head.next..).zip(values) {
            transaction = transaction.put(self.key(number), value.clone());
        }
        self.hub.commit(self.partition(), transaction).await?;
        Ok(())
    }

    /// Returns whether entry `number` equals `value`. Used to resolve an append with an unknown outcome.
    pub(crate) async fn contains_at(
        &self,
        number: u64,
        value: &[u8],
    ) -> Result<bool, MonitorError> {
        let stored = self.value(self.key(number)).await?;
        Ok(stored.is_some_and(|(_, stored)| stored == value))
    }

    pub(crate) async fn read(&self, from: u64) -> Result<Chunk<Operation>, MonitorError> {
        let head = self.head().await?;
        let start = from.max(head.first);
        let entries = if start < head.next {
            self.list(start, CHUNK_ENTRIES).await?
        } else {
            Vec::new()
        };
        let next = entries.last().map_or(start, |last| last.position + 1);
        Ok(Chunk {
            entries,
            next,
            end: head.next.max(next),
            missed: start - from,
        })
    }

    /// Deletes the changes that are older than the retention.
    pub(crate) async fn trim(&self, now: Timestamp) -> Result<(), MonitorError> {
        loop {
            let head = self.head().await?;
            let oldest = self.list(head.first, MAX_DELETIONS).await?;
            let expired = oldest
                .iter()
                .take_while(|entry| now.since(entry.time) > RETENTION);
            let Some(first) = expired.last().map(|last| last.position + 1) else {
                return Ok(());
            };
            let transaction = self.replace_head(head, first, head.next.max(first));
            self.hub.commit(self.partition(), transaction).await?;
        }
    }

    /// Builds a transaction that sets the log's bounds and deletes the entries before `first`.
    fn replace_head(&self, head: Head, first: u64, next: u64) -> Transaction {
        let value = [&[VERSION][..], &first.to_be_bytes(), &next.to_be_bytes()].concat();
        let transaction = Transaction::default()
            .expect(self.head_key(), head.etag)
            .put(self.head_key(), value);
        (head.first..first).fold(transaction, |transaction, number| {
            transaction.delete(self.key(number))
        })
    }

    async fn list(
        &self,
        from: u64,
        max: usize,
    ) -> Result<Vec<Arc<Entry<Operation>>>, MonitorError> {
        let prefix = self.head_key().bytes;
        let after = from
            .checked_sub(1)
            .map_or_else(|| self.head_key(), |number| self.key(number));
        let rows = self
            .hub
            .list_entries(
                self.partition(),
                Keyspace::Audit,
                &prefix,
                Some(&after.bytes),
                max,
            )
            .await?;
        let entries = rows.iter().map(|row| {
            let position = u64::from_be_bytes(row.key.bytes.get(1..)?.try_into().ok()?);
            let item: Operation =
                serde_json::from_slice(row.value.strip_prefix(&[VERSION])?).ok()?;
            let time = item.time;
            let bytes = row.value.len();
            Some(Arc::new(Entry {
                position,
                time,
                bytes,
                item,
            }))
        });
        entries.collect::<Option<_>>().ok_or_else(decode_error)
    }

    async fn value(&self, key: Key) -> Result<Option<(ETag, Vec<u8>)>, MonitorError> {
        let rows = self.hub.read_entries(self.partition(), vec![key]).await?;
        Ok(rows
            .into_iter()
            .flatten()
            .next()
            .map(|row| (row.etag, row.value)))
    }

    fn head_key(&self) -> Key {
        Key::new(Keyspace::Audit, [self.kind as u8])
    }

    fn key(&self, number: u64) -> Key {
        Key::new(
            Keyspace::Audit,
            [&[self.kind as u8][..], &number.to_be_bytes()].concat(),
        )
    }
}

/// Encodes an operation for storage.
pub(crate) fn encode(operation: &Operation) -> Vec<u8> {
    let mut value = vec![VERSION];
    // Cannot fail: the fields are strings and numbers, and writing to a `Vec` is infallible.
    let _ = serde_json::to_writer(&mut value, operation);
    value
}

fn decode_error() -> MonitorError {
    MonitorError::new(
        ErrorCode::ServerError,
        "a row of the audit log cannot be read",
    )
}

#[cfg(test)]
mod tests {
    use roost_model::Timestamp;
    use roost_model::feed::{Category, Operation};

    #[test]
    fn the_stored_format_of_an_audit_entry_still_decodes() {
        let stored =
            br#"{"time":"2026-01-01T00:00:00.0000000Z","node":2,"category":"Administrative",
            "operation":"put policy","level":"Information","properties":{"name":"reader"}}"#;
        let mut expected =
            Operation::new(Category::Administrative, "put policy").with("name", "reader");
        expected.time = Timestamp::from_secs(1_767_225_600);
        expected.node = 2;
        assert_eq!(
            serde_json::from_slice::<Operation>(stored).unwrap(),
            expected
        );
        let encoded = super::encode(&expected);
        assert_eq!(encoded[0], 1);
        assert_eq!(
            serde_json::from_slice::<Operation>(&encoded[1..]).unwrap(),
            expected
        );
    }
}
