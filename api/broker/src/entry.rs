//! One key-value entry in a partition, changed by compare-and-set.

use std::collections::BTreeMap;

use bincode::{Decode, Encode};
use roost_actors::HubClient;
use roost_edge::Refusal;
use roost_model::kv::{Entry, ForkPoint, Key, Keyspace, Transaction};
use roost_model::{DeviceId, ETag, ErrorCode, Identity, PartitionId, Timestamp, codec};

/// The format version of the values that this crate stores, unless a type defines its own version.
const VERSION: u8 = 1;
/// Maximum number of compare-and-set attempts. Each conflict means that another writer made progress.
const MAX_CONFLICTS: usize = 100;
const PAGE_ENTRIES: usize = 256;

/// The outcome of an update closure: the new value (`None` deletes the entry) and a result to return to the caller.
type Change<R> = Result<(Option<Vec<u8>>, R), Refusal>;

#[derive(Debug)]
pub(crate) struct StoredEntry {
    client: HubClient,
    partition: PartitionId,
    key: Key,
}

impl StoredEntry {
    /// Returns an entry in the partition that `name` hashes to.
    pub(crate) fn partitioned_by(client: &HubClient, name: &str, key: Key) -> Self {
        debug_assert_eq!(key.partition_name().as_deref(), Some(name));
        Self {
            partition: client.partition_of_name(name),
            client: client.clone(),
            key,
        }
    }

    /// Returns the entry of a kept session. It lives in its device's partition, and is deleted with the device.
    pub(crate) fn of_session(client: &HubClient, identity: &Identity) -> Self {
        let module = identity
            .module
            .as_ref()
            .map_or("", |module| module.as_str());
        Self::among_sessions(client, &identity.device, module.as_bytes())
    }

    /// Returns an entry among a device's sessions. A `suffix` that begins with NUL, which no module id contains, is
    /// never that of a session.
    pub(crate) fn among_sessions(client: &HubClient, device: &DeviceId, suffix: &[u8]) -> Self {
        let key = Key::of_device(Keyspace::KeptSession, device, suffix);
        Self::partitioned_by(client, device.as_str(), key)
    }

    /// Returns the entry with the [`ForkPoint`] of the partition that assigns the identity's connection epochs.
    pub(crate) fn of_fork_point(client: &HubClient, identity: &Identity) -> Self {
        Self {
            partition: client.partition_of_name(identity.device.as_str()),
            client: client.clone(),
            key: ForkPoint::key(),
        }
    }

    pub(crate) async fn read<T: Decode<()>>(&self) -> Result<Option<T>, Refusal> {
        self.read_bytes()
            .await?
            .map(|(_, bytes)| decode(&bytes))
            .transpose()
    }

    /// Replaces the value with the result of `change`; `None` means no entry. `change` runs again after a
    /// conflict. An unchanged value is not written.
    pub(crate) async fn update<T: Encode + Decode<()>, R>(
        &self,
        change: impl Fn(Option<T>) -> Result<(Option<T>, R), Refusal>,
    ) -> Result<R, Refusal> {
        let updated = self.update_bytes(move |before| {
            let (after, result) = change(before.map(decode::<T>).transpose()?)?;
            Ok((after.map(|value| encode(&value)), result))
        });
        Ok(updated.await?.1)
    }

    /// Replaces the value with the current time.
    pub(crate) async fn record_now(&self) -> Result<(), Refusal> {
        Box::pin(self.update(|_: Option<Timestamp>| Ok((Some(self.client.now()), ())))).await
    }

    /// Like [`Self::update`], for encoded values. Also returns the entry's version.
    pub(crate) async fn update_bytes<R>(
        &self,
        change: impl Fn(Option<&[u8]>) -> Change<R>,
    ) -> Result<(Option<ETag>, R), Refusal> {
        for _ in 0..MAX_CONFLICTS {
            let (etag, before) = self.read_bytes().await?.unzip();
            let (after, result) = change(before.as_deref())?;
            if after == before {
                return Ok((etag, result));
            }
            let transaction = Transaction::default().expect(self.key.clone(), etag);
            let transaction = match after {
                Some(bytes) => transaction.put(self.key.clone(), bytes),
                None => transaction.delete(self.key.clone()),
            };
            match self.client.commit(self.partition, transaction).await {
                Ok(etag) => return Ok((Some(etag), result)),
                Err(error) if error.code() == ErrorCode::PreconditionFailed => {}
                Err(error) => return Err(error.into()),
            }
        }
        let reason = "too many concurrent changes to the same subscription";
        Err(Refusal::new(ErrorCode::ServiceUnavailable, reason))
    }

    /// Writes a value if `guard`, an entry of the same partition, has the version `etag`.
    pub(crate) async fn put_if<T: Encode>(
        &self,
        value: &T,
        guard: &Self,
        etag: ETag,
    ) -> Result<(), Refusal> {
        let transaction = Transaction::default()
            .expect(guard.key.clone(), Some(etag))
            .put(self.key.clone(), encode(value));
        self.client.commit(self.partition, transaction).await?;
        Ok(())
    }

    pub(crate) async fn read_bytes(&self) -> Result<Option<(ETag, Vec<u8>)>, Refusal> {
        let entries = self
            .client
            .read_entries(self.partition, vec![self.key.clone()])
            .await?;
        Ok(entries
            .into_iter()
            .flatten()
            .next()
            .map(|entry| (entry.etag, entry.value)))
    }
}

/// Reads many entries, with one request for each page of a partition, and returns the result of `extract` for each that
/// exists.
pub(crate) async fn read_many<T>(
    entries: Vec<StoredEntry>,
    extract: impl Fn(&[u8]) -> Result<T, Refusal>,
) -> Result<Vec<Option<T>>, Refusal> {
    let mut found = Vec::from_iter(entries.iter().map(|_| None));
    let Some(client) = entries.first().map(|entry| entry.client.clone()) else {
        return Ok(found);
    };
    let mut by_partition = BTreeMap::<PartitionId, (Vec<usize>, Vec<Key>)>::new();
    for (position, entry) in entries.into_iter().enumerate() {
        let (positions, keys) = by_partition.entry(entry.partition).or_default();
        positions.push(position);
        keys.push(entry.key);
    }
    for (partition, (positions, keys)) in by_partition {
        let mut done = 0;
        while done < keys.len() {
            for entry in client.read_entry_page(partition, &keys[done..]).await? {
                let value = entry.map(|entry| extract(&entry.value));
                found[positions[done]] = value.transpose()?;
                done += 1;
            }
        }
    }
    Ok(found)
}

/// Lists a partition's entries whose keys start with a prefix, page by page.
pub(crate) struct Pages<'a> {
    client: &'a HubClient,
    partition: PartitionId,
    keyspace: Keyspace,
    prefix: &'a [u8],
    after: Option<Vec<u8>>,
}

impl<'a> Pages<'a> {
    pub(crate) fn new(
        client: &'a HubClient,
        partition: PartitionId,
        keyspace: Keyspace,
        prefix: &'a [u8],
    ) -> Self {
        Self {
            client,
            partition,
            keyspace,
            prefix,
            after: None,
        }
    }

    /// Returns the next page, or `None` after the last.
    pub(crate) async fn next(&mut self) -> Result<Option<Vec<Entry>>, Refusal> {
        let listed = self.client.list_entries(
            self.partition,
            self.keyspace,
            self.prefix,
            self.after.as_deref(),
            PAGE_ENTRIES,
        );
        let page = listed.await?;
        let Some(last) = page.last() else {
            return Ok(None);
        };
        self.after = Some(last.key.bytes.clone());
        Ok(Some(page))
    }
}

/// Returns the entries whose keys start with `prefix`, as pairs of key suffix and value.
pub(crate) async fn list_all(
    client: &HubClient,
    partition: PartitionId,
    keyspace: Keyspace,
    prefix: &str,
) -> Result<Vec<(String, Vec<u8>)>, Refusal> {
    let mut all = Vec::new();
    let mut pages = Pages::new(client, partition, keyspace, prefix.as_bytes());
    while let Some(page) = pages.next().await? {
        for entry in page {
            let name = entry.key.bytes.get(prefix.len()..).unwrap_or_default();
            all.push((String::from_utf8_lossy(name).into_owned(), entry.value));
        }
    }
    Ok(all)
}

pub(crate) fn encode(value: &impl Encode) -> Vec<u8> {
    codec::encode(VERSION, value)
}

pub(crate) fn decode<T: Decode<()>>(bytes: &[u8]) -> Result<T, Refusal> {
    decode_version(VERSION, bytes)
}

pub(crate) fn decode_version<T: Decode<()>>(version: u8, bytes: &[u8]) -> Result<T, Refusal> {
    codec::decode(version, bytes)
        .map(|(_, value)| value)
        .map_err(|error| {
            Refusal::new(
                ErrorCode::ServerError,
                format!("a stored session cannot be read: {error}"),
            )
        })
}
