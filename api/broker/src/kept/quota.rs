//! The limit on a hub's kept `stream` sessions. Each has a slot, an entry in one partition, and simultaneous connects
//! can exceed the limit. Below level 7 one entry lists them all.

use std::collections::BTreeMap;
use std::time::Duration;

use roost_edge::{Edge, Refusal};
use roost_model::kv::{Key, Keyspace};
use roost_model::{ErrorCode, Identity, Timestamp};

use super::stored::Stored;
use crate::entry::{StoredEntry, decode, is_upgraded, list_all};

const NAME: &str = "stream-sessions";
const SLOT_PREFIX: &str = "stream-session/";
/// With more slots than this, only the periodic sweep frees those of ended sessions.
const MAX_SWEPT_AT_CONNECT: usize = 100;
/// A session that was listed this recently may not be stored yet.
const CLAIM_TIMEOUT: Duration = Duration::from_secs(30);

/// The identities of the sessions, each with the time of its latest connection.
type Listed = BTreeMap<String, Timestamp>;

pub(super) async fn acquire(edge: &Edge, identity: &Identity, limit: usize) -> Result<(), Refusal> {
    if !is_upgraded(edge.client()) {
        return acquire_in_list(edge, identity, limit).await;
    }
    let slot = slot(edge, &identity.to_string());
    if slot.read_bytes().await?.is_none() {
        let mut count = count_slots(edge).await?;
        if (limit..=MAX_SWEPT_AT_CONNECT).contains(&count) {
            sweep(edge).await?;
            count = count_slots(edge).await?;
        }
        // A session from before level 7 has no slot yet.
        if count >= limit
            && Stored::read(edge.client(), identity)
                .await?
                .is_none_or(|stored| stored.id().is_some())
        {
            return Err(exceeded(limit));
        }
    }
    slot.update(|_: Option<Timestamp>| Ok((Some(edge.now()), ())))
        .await
}

/// Frees the slots of sessions that have ended.
pub(super) async fn sweep(edge: &Edge) -> Result<(), Refusal> {
    let client = edge.client();
    let partition = client.partition_of_name(NAME);
    let mut listed = Listed::new();
    for (name, value) in
        list_all(client, partition, Keyspace::SharedSubscription, SLOT_PREFIX).await?
    {
        listed.insert(name, decode(&value)?);
    }
    for (name, ended_at) in ended_sessions(edge, listed).await? {
        slot(edge, &name)
            .update(|at: Option<Timestamp>| Ok((at.filter(|at| *at != ended_at), ())))
            .await?;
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

async fn acquire_in_list(edge: &Edge, identity: &Identity, limit: usize) -> Result<(), Refusal> {
    let entry = entry(edge);
    let name = identity.to_string();
    let listed: Listed = entry.read().await?.unwrap_or_default();
    let ended = if listed.len() >= limit && !listed.contains_key(&name) {
        ended_sessions(edge, listed).await?
    } else {
        Listed::new()
    };
    let acquired = entry.update(|listed: Option<Listed>| {
        let mut listed = listed.unwrap_or_default();
        listed.retain(|name, at| ended.get(name) != Some(&*at));
        if listed.len() >= limit && !listed.contains_key(&name) {
            return Err(exceeded(limit));
        }
        listed.insert(name.clone(), edge.now());
        Ok((Some(listed), ()))
    });
    acquired.await
}

pub(super) async fn release(edge: &Edge, identity: &Identity) -> Result<(), Refusal> {
    if is_upgraded(edge.client()) {
        let slot = slot(edge, &identity.to_string());
        return slot.update(|_: Option<Timestamp>| Ok((None, ()))).await;
    }
    let entry = entry(edge);
    let name = identity.to_string();
    let released = entry.update(|listed: Option<Listed>| {
        let mut listed = listed.unwrap_or_default();
        listed.remove(&name);
        Ok(((!listed.is_empty()).then_some(listed), ()))
    });
    released.await
}

/// Returns the listed sessions that have expired, or were deleted with their device.
async fn ended_sessions(edge: &Edge, listed: Listed) -> Result<Listed, Refusal> {
    let mut ended = Listed::new();
    for (name, at) in listed {
        let Ok(identity) = name.parse::<Identity>() else {
            continue;
        };
        let has_ended = match Stored::read(edge.client(), &identity).await? {
            Some(stored) => at <= stored.expires_at && stored.expires_at <= edge.now(),
            None => edge.now().since(at) > CLAIM_TIMEOUT,
        };
        if has_ended {
            ended.insert(name, at);
        }
    }
    Ok(ended)
}

fn entry(edge: &Edge) -> StoredEntry {
    let key = Key::new(Keyspace::SharedSubscription, NAME.as_bytes().to_vec());
    StoredEntry::named(edge.client(), NAME, key)
}

fn slot(edge: &Edge, session: &str) -> StoredEntry {
    let key = Key::new(
        Keyspace::SharedSubscription,
        format!("{SLOT_PREFIX}{session}"),
    );
    StoredEntry::named(edge.client(), NAME, key)
}

fn exceeded(limit: usize) -> Refusal {
    let reason = format!(
        "the hub keeps {limit} stream sessions already (mqtt.max_stream_sessions): connect with a clean session"
    );
    Refusal::new(ErrorCode::IotHubQuotaExceeded, reason)
}
