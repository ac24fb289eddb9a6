//! One key-value entry in a partition, changed by compare-and-set.

use bincode::{Decode, Encode};
use roost_actors::HubClient;
use roost_edge::Refusal;
use roost_model::kv::{Key, Keyspace, Transaction};
use roost_model::{ETag, ErrorCode, Identity, PartitionId, codec};

/// The format version of all values that this crate stores.
const VERSION: u8 = 1;
/// Maximum number of compare-and-set attempts. Each conflict means that another writer made progress.
const MAX_CONFLICTS: usize = 100;

#[derive(Debug)]
pub(crate) struct StoredEntry {
    client: HubClient,
    partition: PartitionId,
    key: Key,
}

impl StoredEntry {
    /// An entry in the partition that `name` hashes to.
    pub(crate) fn named(client: &HubClient, name: &str, key: Key) -> Self {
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
        let key = Key::of_device(Keyspace::KeptSession, &identity.device, module.as_bytes());
        Self::named(client, identity.device.as_str(), key)
    }

    pub(crate) async fn read<T: Decode<()>>(&self) -> Result<Option<T>, Refusal> {
        self.read_bytes()
            .await?
            .map(|(_, bytes)| decode(&bytes))
            .transpose()
    }

    /// Replaces the value with the result of `change`; `None` stands for no entry. `change` runs again after a
    /// conflict. An unchanged value is not written.
    pub(crate) async fn update<T: Encode + Decode<()>, R>(
        &self,
        change: impl Fn(Option<T>) -> Result<(Option<T>, R), Refusal>,
    ) -> Result<R, Refusal> {
        for _ in 0..MAX_CONFLICTS {
            let (etag, before) = self.read_bytes().await?.unzip();
            let (after, result) = {
                let (after, result) = change(before.as_deref().map(decode).transpose()?)?;
                (after.map(|value| codec::encode(VERSION, &value)), result)
            };
            if after == before {
                return Ok(result);
            }
            let transaction = Transaction::default().expect(self.key.clone(), etag);
            let transaction = match after {
                Some(bytes) => transaction.put(self.key.clone(), bytes),
                None => transaction.delete(self.key.clone()),
            };
            match self.client.commit(self.partition, transaction).await {
                Ok(_) => return Ok(result),
                Err(error) if error.code() == ErrorCode::PreconditionFailed => {}
                Err(error) => return Err(error.into()),
            }
        }
        let reason = "too many clients change the same subscription at once";
        Err(Refusal::new(ErrorCode::ServiceUnavailable, reason))
    }

    async fn read_bytes(&self) -> Result<Option<(ETag, Vec<u8>)>, Refusal> {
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

pub(crate) fn decode<T: Decode<()>>(bytes: &[u8]) -> Result<T, Refusal> {
    codec::decode(VERSION, bytes)
        .map(|(_, value)| value)
        .map_err(|error| {
            Refusal::new(
                ErrorCode::ServerError,
                format!("a stored session cannot be read: {error}"),
            )
        })
}
