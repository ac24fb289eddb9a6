//! The limit on a hub's kept `stream` sessions: one entry lists them all.

use std::collections::BTreeMap;
use std::time::Duration;

use roost_edge::{Edge, Refusal};
use roost_model::kv::{Key, Keyspace};
use roost_model::{ErrorCode, Identity, Timestamp};

use super::Stored;
use crate::entry::StoredEntry;

const NAME: &str = "stream-sessions";
/// A session that was listed this recently may not be stored yet.
const CLAIM_TIMEOUT: Duration = Duration::from_secs(30);

/// The identities of the sessions, each with the time of its latest connection.
type Listed = BTreeMap<String, Timestamp>;

pub(super) async fn acquire(edge: &Edge, identity: &Identity, limit: usize) -> Result<(), Refusal> {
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
            let reason = format!(
                "the hub keeps {limit} stream sessions already (mqtt.max_stream_sessions): connect with a clean session"
            );
            return Err(Refusal::new(ErrorCode::IotHubQuotaExceeded, reason));
        }
        listed.insert(name.clone(), edge.now());
        Ok((Some(listed), ()))
    });
    acquired.await
}

pub(super) async fn release(edge: &Edge, identity: &Identity) -> Result<(), Refusal> {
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
        let entry = StoredEntry::of_session(edge.client(), &identity);
        let has_ended = match entry.read::<Stored>().await? {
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
