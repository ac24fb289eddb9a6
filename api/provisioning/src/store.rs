//! Stores provisioning rows in a hub's partitions. All rows of an id are in the partition to which a device with that
//! id would belong.
//!
//! | keyspace | key, in lower case | value |
//! |---|---|---|
//! | `Enrollment` | id | [`Enrollment`] |
//! | `Registration` | id | [`Registration`] |
//! | `GroupRegistration` | group, `/`, id | empty |
//! | `PendingRegistration` | id, while its operation is in progress | empty |

use futures::future::try_join_all;
use roost_edge::Edge;
use roost_model::kv::{Entry, Key, Keyspace, Transaction};
use roost_model::{ETag, PartitionId, codec};

use crate::enrollment::Enrollment;
use crate::error::Error;
use crate::id::Id;
use crate::registration::Registration;

/// The newest format version of the values.
const VERSION: u8 = 2;

#[derive(Debug, Clone, Copy)]
pub(crate) struct Store<'a>(pub(crate) &'a Edge);

/// A value, and the version that a compare-and-swap expects.
#[derive(Debug)]
pub(crate) struct Row<T> {
    pub(crate) value: T,
    pub(crate) etag: ETag,
}

/// A position in a list, which goes through the partitions one after the other.
#[derive(Debug, Default)]
pub(crate) struct Cursor {
    partition: u16,
    after: Option<Vec<u8>>,
}

/// Entries of one partition.
#[derive(Debug)]
pub(crate) struct Batch {
    pub(crate) partition: PartitionId,
    pub(crate) entries: Vec<Entry>,
}

impl Store<'_> {
    pub(crate) fn partition(self, id: &Id) -> PartitionId {
        self.0.client().partition_of_name(id.as_str())
    }

    pub(crate) async fn enrollment_and_registration(
        self,
        id: &Id,
    ) -> Result<(Option<Enrollment>, Option<Row<Registration>>), Error> {
        let keys = vec![
            key(Keyspace::Enrollment, id),
            key(Keyspace::Registration, id),
        ];
        let mut entries = self.read(self.partition(id), keys).await?.into_iter();
        let enrollment = entries.next().flatten().as_ref().map(decode).transpose()?;
        let registration = entries.next().flatten().as_ref().map(decode).transpose()?;
        Ok((enrollment.map(|row| row.value), registration))
    }

    pub(crate) async fn registration(self, id: &Id) -> Result<Option<Row<Registration>>, Error> {
        let keys = vec![key(Keyspace::Registration, id)];
        Ok(self.rows(self.partition(id), keys).await?.pop().flatten())
    }

    /// Reads the rows for `keys` from one partition, in the same order.
    pub(crate) async fn rows<T: bincode::Decode<()>>(
        self,
        partition: PartitionId,
        keys: Vec<Key>,
    ) -> Result<Vec<Option<Row<T>>>, Error> {
        let entries = self.read(partition, keys).await?;
        entries
            .iter()
            .map(|entry| entry.as_ref().map(decode).transpose())
            .collect()
    }

    pub(crate) async fn read(
        self,
        partition: PartitionId,
        keys: Vec<Key>,
    ) -> Result<Vec<Option<Entry>>, Error> {
        if keys.is_empty() {
            return Ok(Vec::new());
        }
        Ok(self.0.client().read_entries(partition, keys).await?)
    }

    pub(crate) async fn commit(
        self,
        partition: PartitionId,
        transaction: Transaction,
    ) -> Result<(), Error> {
        self.0.client().commit(partition, transaction).await?;
        Ok(())
    }

    /// Replaces or deletes a registration with its index entries. Fails with 412001 unless `before` is the stored row.
    pub(crate) async fn replace_registration(
        self,
        id: &Id,
        before: Option<&Row<Registration>>,
        after: Option<&Registration>,
    ) -> Result<(), Error> {
        let row_key = key(Keyspace::Registration, id);
        let mut transaction =
            Transaction::default().expect(row_key.clone(), before.map(|row| row.etag));
        let old = index_keys(before.map(|row| &row.value));
        let new = index_keys(after);
        for key in old.iter().filter(|key| !new.contains(key)) {
            transaction = transaction.delete(key.clone());
        }
        for key in new.iter().filter(|key| !old.contains(key)) {
            transaction = transaction.put(key.clone(), Vec::new());
        }
        let transaction = match after {
            Some(after) => {
                transaction.put(row_key, codec::encode(after.certificate.version(), after))
            }
            None => transaction.delete(row_key),
        };
        self.commit(self.partition(id), transaction).await
    }

    /// Returns up to `max` registrations of a partition whose operations are in progress.
    pub(crate) async fn pending_registrations(
        self,
        partition: PartitionId,
        max: usize,
    ) -> Result<Vec<Registration>, Error> {
        let entries = self
            .list_partition(partition, Keyspace::PendingRegistration, &[], None, max)
            .await?;
        self.registrations_of(&Batch { partition, entries }, 0)
            .await
            .map(|all| all.into_iter().flatten().collect())
    }

    /// Returns the registrations for a batch of entries. Each key is a prefix of `prefix_length` bytes followed by an
    /// id.
    pub(crate) async fn registrations_of(
        self,
        batch: &Batch,
        prefix_length: usize,
    ) -> Result<Vec<Option<Registration>>, Error> {
        let ids = batch
            .entries
            .iter()
            .map(|entry| entry.key.bytes.get(prefix_length..).unwrap_or_default());
        let keys = ids.map(|id| Key::new(Keyspace::Registration, id)).collect();
        let rows = self.rows(batch.partition, keys).await?;
        Ok(rows
            .into_iter()
            .map(|row| row.map(|row| row.value))
            .collect())
    }

    /// Returns up to `max` entries from `cursor` on, and the cursor after them if there may be more.
    pub(crate) async fn list(
        self,
        keyspace: Keyspace,
        prefix: &[u8],
        mut cursor: Cursor,
        max: usize,
    ) -> Result<(Vec<Batch>, Option<Cursor>), Error> {
        /// A page ends once its values reach this total size.
        const PAGE_BYTES: usize = 4 * 1024 * 1024;
        let mut batches = Vec::new();
        let mut count = 0;
        let mut bytes = 0;
        while cursor.partition < self.0.client().partition_count() {
            if count >= max || bytes >= PAGE_BYTES {
                return Ok((batches, Some(cursor)));
            }
            let partition = PartitionId(cursor.partition);
            let entries = self
                .list_partition(
                    partition,
                    keyspace,
                    prefix,
                    cursor.after.take(),
                    max - count,
                )
                .await?;
            let Some(last) = entries.last() else {
                cursor.partition += 1;
                continue;
            };
            cursor.after = Some(last.key.bytes.clone());
            count += entries.len();
            bytes += entries.iter().map(|entry| entry.value.len()).sum::<usize>();
            batches.push(Batch { partition, entries });
        }
        Ok((batches, None))
    }

    pub(crate) async fn list_partition(
        self,
        partition: PartitionId,
        keyspace: Keyspace,
        prefix: &[u8],
        after: Option<Vec<u8>>,
        max: usize,
    ) -> Result<Vec<Entry>, Error> {
        let client = self.0.client();
        Ok(client
            .list_entries(partition, keyspace, prefix, after.as_deref(), max)
            .await?)
    }

    pub(crate) async fn count(self, keyspace: Keyspace) -> Result<u64, Error> {
        let client = self.0.client();
        let counts = client
            .partitions()
            .map(|partition| client.count_entries(partition, keyspace, &[]));
        Ok(try_join_all(counts).await?.into_iter().sum())
    }
}

impl Cursor {
    /// Parses a continuation token. `None` selects the first page.
    pub(crate) fn parse(token: Option<&str>) -> Result<Cursor, Error> {
        let Some(token) = token else {
            return Ok(Cursor::default());
        };
        let cursor = token.split_once('.').and_then(|(partition, after)| {
            Some(Cursor {
                partition: partition.parse().ok()?,
                after: Some(after.into()),
            })
        });
        cursor
            .ok_or_else(|| Error::field("continuation", "must be the token from the previous page"))
    }

    pub(crate) fn token(&self) -> String {
        let after = String::from_utf8_lossy(self.after.as_deref().unwrap_or_default());
        format!("{}.{after}", self.partition)
    }
}

pub(crate) fn key(keyspace: Keyspace, id: &Id) -> Key {
    Key::new(keyspace, id.key())
}

/// Returns the prefix of a group's keys in `GroupRegistration`.
pub(crate) fn group_prefix(group: &Id) -> String {
    format!("{}/", group.key())
}

fn index_keys(registration: Option<&Registration>) -> Vec<Key> {
    let Some(registration) = registration else {
        return Vec::new();
    };
    let id = &registration.id;
    let group_key = |group| Key::new(Keyspace::GroupRegistration, group_prefix(group) + &id.key());
    let pending = registration
        .operation()
        .map(|_| key(Keyspace::PendingRegistration, id));
    pending
        .into_iter()
        .chain(registration.group.as_ref().map(group_key))
        .collect()
}

pub(crate) fn decode<T: bincode::Decode<()>>(entry: &Entry) -> Result<Row<T>, Error> {
    let (_, value) = codec::decode(VERSION, &entry.value)?;
    Ok(Row {
        value,
        etag: entry.etag,
    })
}
