//! The limit on a hub's kept `stream` sessions. Each session has a slot, which is an entry in one fixed partition.
//! Simultaneous connects can exceed the limit.

use std::collections::BTreeMap;
use std::time::Duration;

use roost_edge::{Edge, Refusal};
use roost_model::kv::{Key, Keyspace, Transaction};
use roost_model::{ErrorCode, Identity, Timestamp};

use super::stored::StoredSession;
use crate::entry::{StoredEntry, decode, list_all, read_many};

const NAME: &str = "stream-sessions";
const SLOT_PREFIX: &str = "stream-session/";
/// Maximum number of slots that a connect checks for ended sessions. Above this, only the periodic sweep frees slots.
const MAX_SWEPT_AT_CONNECT: usize = 100;
const SLOTS_PER_REMOVAL: usize = 256;
/// The grace period for a new slot, during which its session may not have been stored yet.
const CLAIM_TIMEOUT: Duration = Duration::from_secs(30);

/// The identities of the sessions, each with the time of its latest connection.
type SessionList = BTreeMap<String, Timestamp>;

pub(super) async fn acquire(edge: &Edge, identity: &Identity, limit: usize) -> Result<(), Refusal> {
    let slot = slot(edge, &identity.to_string());
    if slot.read_bytes().await?.is_none() {
        let mut count = count_slots(edge).await?;
        if (limit..=MAX_SWEPT_AT_CONNECT).contains(&count) {
            sweep(edge).await?;
            count = count_slots(edge).await?;
        }
        // A session that was stored in version 1 has no slot yet.
        if count >= limit
            && StoredSession::read(edge.client(), identity)
                .await?
                .is_none_or(|stored| stored.id().is_some())
        {
            return Err(quota_exceeded(limit));
        }
    }
    slot.update(|_: Option<Timestamp>| Ok((Some(edge.now()), ())))
        .await
}

/// Frees the slots of sessions that have ended.
pub(super) async fn sweep(edge: &Edge) -> Result<(), Refusal> {
    let client = edge.client();
    let partition = client.partition_of_name(NAME);
    let mut sessions = SessionList::new();
    for (name, value) in
        list_all(client, partition, Keyspace::SharedSubscription, SLOT_PREFIX).await?
    {
        sessions.insert(name, decode(&value)?);
    }
    let ended = Vec::from_iter(ended_sessions(edge, sessions).await?);
    for slots in ended.chunks(SLOTS_PER_REMOVAL) {
        free_slots(edge, slots).await?;
    }
    Ok(())
}

/// Deletes slots in one transaction, except those whose time has changed because their client has connected again.
async fn free_slots(edge: &Edge, slots: &[(String, Timestamp)]) -> Result<(), Refusal> {
    let client = edge.client();
    let partition = client.partition_of_name(NAME);
    let keys = Vec::from_iter(slots.iter().map(|(name, _)| slot_key(name)));
    // A conflict means that another slot has changed, and the next attempt leaves it out.
    for _ in 0..=slots.len() {
        let entries = client.read_entries(partition, keys.clone()).await?;
        let mut removal = Transaction::default();
        for (entry, (_, ended_at)) in entries.into_iter().zip(slots) {
            if let Some(entry) = entry
                && decode::<Timestamp>(&entry.value)? == *ended_at
            {
                removal = removal
                    .expect(entry.key.clone(), Some(entry.etag))
                    .delete(entry.key);
            }
        }
        if removal.writes.is_empty() {
            break;
        }
        match client.commit(partition, removal).await {
            Ok(_) => break,
            Err(error) if error.code() == ErrorCode::PreconditionFailed => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

async fn count_slots(edge: &Edge) -> Result<usize, Refusal> {
    let client = edge.client();
    let partition = client.partition_of_name(NAME);
    let count = client
        .count_entries(
            partition,
            Keyspace::SharedSubscription,
            SLOT_PREFIX.as_bytes(),
        )
        .await?;
    Ok(count as usize)
}

pub(super) async fn release(edge: &Edge, identity: &Identity) -> Result<(), Refusal> {
    let slot = slot(edge, &identity.to_string());
    slot.update(|_: Option<Timestamp>| Ok((None, ()))).await
}

/// Returns the listed sessions that have expired, or were deleted with their device.
async fn ended_sessions(edge: &Edge, sessions: SessionList) -> Result<SessionList, Refusal> {
    let mut listed = Vec::new();
    let mut entries = Vec::new();
    for (name, at) in sessions {
        if let Ok(identity) = name.parse::<Identity>() {
            entries.push(StoredEntry::of_session(edge.client(), &identity));
            listed.push((name, at));
        }
    }
    // Taken before the reads, so that a session which is renewed after its read does not seem to have expired.
    let now = edge.now();
    let expiry = |bytes: &[u8]| Ok(StoredSession::from_bytes(bytes)?.expires_at);
    let expiries = read_many(entries, expiry).await?;
    let mut ended = SessionList::new();
    for ((name, at), expires_at) in listed.into_iter().zip(expiries) {
        let has_ended = match expires_at {
            Some(expires_at) => at <= expires_at && expires_at <= now,
            None => now.since(at) > CLAIM_TIMEOUT,
        };
        if has_ended {
            ended.insert(name, at);
        }
    }
    Ok(ended)
}

fn slot(edge: &Edge, session: &str) -> StoredEntry {
    StoredEntry::partitioned_by(edge.client(), NAME, slot_key(session))
}

fn slot_key(session: &str) -> Key {
    let name = format!("{SLOT_PREFIX}{session}");
    Key::new(Keyspace::SharedSubscription, name)
}

fn quota_exceeded(limit: usize) -> Refusal {
    let reason = format!(
        "the hub keeps {limit} stream sessions already (mqtt.max_stream_sessions): connect with a clean session"
    );
    Refusal::new(ErrorCode::IotHubQuotaExceeded, reason)
}
