//! A session's progress and receipt entries. Their keys are `identity, 0, session id, 0, name`.

use std::collections::BTreeSet;
use std::num::NonZeroU16;

use roost_actors::HubClient;
use roost_edge::Refusal;
use roost_model::kv::{Entry, Key, Keyspace, Transaction};
use roost_model::plain::PublishDigest;
use roost_model::{Identity, PartitionId};

use super::stored::{Progress, StoredSession};
use crate::entry::{Pages, StoredEntry, decode, list_all, read_many};

/// The entry which records that a QoS 2 publish is stored. It is in the partition of the event. Keys are never reused,
/// so a late deletion cannot affect a later publish with the same packet identifier.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ReceiptRow {
    pub(crate) partition: PartitionId,
    pub(crate) packet_id: NonZeroU16,
    pub(crate) epoch: u64,
    pub(crate) number: u64,
}

impl ReceiptRow {
    pub(crate) fn key(&self, identity: &Identity, session: u64) -> String {
        format!(
            "{}{}.{}.{}",
            receipt_prefix(identity, session),
            self.packet_id,
            self.epoch,
            self.number
        )
    }

    /// Returns whether this receipt's publish was accepted before that of `other`.
    pub(crate) fn precedes(&self, other: &Self) -> bool {
        (self.epoch, self.number) < (other.epoch, other.number)
    }

    /// Returns a session's receipts in one partition. Those that were stored before release 0.5 have no digest.
    pub(crate) async fn list(
        client: &HubClient,
        partition: PartitionId,
        identity: &Identity,
        session: u64,
    ) -> Result<Vec<(Self, Option<PublishDigest>)>, Refusal> {
        let prefix = receipt_prefix(identity, session);
        let entries = list_all(client, partition, Keyspace::SessionProgress, &prefix).await?;
        Ok(entries
            .iter()
            .filter_map(|(name, value)| Some((Self::parse(partition, name)?, decode(value).ok())))
            .collect())
    }

    fn parse(partition: PartitionId, name: &str) -> Option<Self> {
        let mut parts = name.split('.');
        Some(Self {
            partition,
            packet_id: parts.next()?.parse().ok()?,
            epoch: parts.next()?.parse().ok()?,
            number: parts.next()?.parse().ok()?,
        })
    }
}

fn receipt_prefix(identity: &Identity, session: u64) -> String {
    format!("{identity}\0{session}\0receipt.")
}

pub(super) fn progress_entry(client: &HubClient, identity: &Identity, session: u64) -> StoredEntry {
    let key = Key::new(
        Keyspace::SessionProgress,
        format!("{identity}\0{session}\0progress"),
    );
    StoredEntry::partitioned_by(client, identity.device.as_str(), key)
}

/// Decodes the sessions among entries of [`Keyspace::KeptSession`], each with its latest progress.
pub(crate) async fn read_sessions(
    client: &HubClient,
    entries: &[Entry],
) -> Result<Vec<(Identity, StoredSession)>, Refusal> {
    let decoded = entries.iter().filter_map(|entry| {
        let stored = StoredSession::from_bytes(&entry.value).ok()?;
        Some((identity_of(&entry.key)?, stored))
    });
    let mut sessions = Vec::from_iter(decoded);
    // A disconnect saves the progress in the main entry.
    let mut connected = Vec::new();
    let mut progress_entries = Vec::new();
    for (identity, stored) in &mut sessions {
        if let Some(id) = stored.id().filter(|_| stored.is_connected()) {
            progress_entries.push(progress_entry(client, identity, id));
            connected.push(stored);
        }
    }
    let found = read_many(progress_entries, decode::<Progress>).await?;
    for (stored, progress) in connected.into_iter().zip(found) {
        stored.update_progress(progress);
    }
    Ok(sessions)
}

/// The inverse of [`StoredEntry::of_session`].
fn identity_of(key: &Key) -> Option<Identity> {
    let (device, module) = std::str::from_utf8(&key.bytes).ok()?.split_once('\0')?;
    let mut identity = Identity::device(device.parse().ok()?);
    if !module.is_empty() {
        identity.module = Some(module.parse().ok()?);
    }
    Some(identity)
}

fn owner_of(key: &Key) -> Option<(Identity, u64)> {
    let mut parts = std::str::from_utf8(&key.bytes).ok()?.split('\0');
    Some((parts.next()?.parse().ok()?, parts.next()?.parse().ok()?))
}

/// Deletes the entries of sessions that no longer exist.
pub(super) async fn sweep(client: &HubClient, partition: PartitionId) -> Result<(), Refusal> {
    let mut pages = Pages::new(client, partition, Keyspace::SessionProgress, &[]);
    while let Some(entries) = pages.next().await? {
        let mut owners = Vec::from_iter(entries.iter().filter_map(|entry| owner_of(&entry.key)));
        owners.dedup();
        let sessions = owners.iter();
        let sessions = sessions.map(|(identity, _)| StoredEntry::of_session(client, identity));
        let sessions = Vec::from_iter(sessions);
        let ids = read_many(sessions, |bytes| Ok(StoredSession::from_bytes(bytes)?.id())).await?;
        let ended = owners.into_iter().zip(ids);
        let ended = ended.filter(|((_, session), id)| id.flatten() != Some(*session));
        let ended = BTreeSet::from_iter(ended.map(|(owner, _)| owner));
        let mut removal = Transaction::default();
        for entry in entries {
            if owner_of(&entry.key).is_some_and(|owner| ended.contains(&owner)) {
                removal = removal.delete(entry.key);
            }
        }
        if !removal.writes.is_empty() {
            client.commit(partition, removal).await?;
        }
    }
    Ok(())
}
