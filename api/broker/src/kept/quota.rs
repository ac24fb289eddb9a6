//! The limit on a hub's kept `stream` sessions. Each session that counts has a slot, which is an entry in one fixed
//! partition. Simultaneous connects can exceed the limit.

use std::time::Duration;

use roost_edge::{Edge, Refusal};
use roost_model::kv::{Entry, Key, Keyspace, Transaction};
use roost_model::{ErrorCode, Identity, Timestamp};
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::stored::StoredSession;
use crate::entry::{Pages, StoredEntry, decode, read_many};
use crate::profile::{Offline, Profile};

const NAME: &str = "stream-sessions";
/// Maximum number of slots that a connect checks for ended sessions. Above this, only the periodic sweep frees slots.
const MAX_SWEPT_AT_CONNECT: usize = 100;
/// The grace period for a new slot, during which its session may not have been stored yet.
const CLAIM_TIMEOUT: Duration = Duration::from_secs(30);
/// A count reads every slot, so it is reused for this multiple of its duration.
const COUNT_REUSE_FACTOR: u32 = 100;
const MAX_COUNT_AGE: Duration = Duration::from_secs(60);

/// The two kinds of slots. Each has the whole limit, so that neither can crowd out the other.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SlotKind {
    /// For profiles with `"offline": "stream"`. A client without a slot is refused.
    Stream,
    /// For profiles with many connections and no `offline`. A client without a slot connects without a kept session.
    Default,
}

impl SlotKind {
    /// Returns `None` if a profile's sessions need no slot, because their devices bound their number.
    pub(crate) fn of(profile: &Profile) -> Option<Self> {
        match profile.offline {
            Some(Offline::Stream) => Some(Self::Stream),
            None if profile.many_connections => Some(Self::Default),
            _ => None,
        }
    }

    fn prefix(self) -> &'static str {
        match self {
            Self::Stream => "stream-session/",
            Self::Default => "default-session/",
        }
    }

    fn slot(self, edge: &Edge, identity: &Identity) -> StoredEntry {
        let name = format!("{}{identity}", self.prefix());
        let key = Key::new(Keyspace::SharedSubscription, name);
        StoredEntry::partitioned_by(edge.client(), NAME, key)
    }
}

/// This node's latest count of each kind of slots.
#[derive(Debug, Default)]
pub(crate) struct Quota([Mutex<Option<Count>>; 2]);

#[derive(Debug, Clone, Copy)]
struct Count {
    /// Includes the slots that this node has added since.
    slots: usize,
    valid_until: Instant,
}

impl Quota {
    /// Takes or renews a session's slot.
    ///
    /// # Errors
    /// 403002 if all `limit` slots are taken.
    pub(crate) async fn acquire(
        &self,
        edge: &Edge,
        kind: SlotKind,
        identity: &Identity,
        limit: usize,
    ) -> Result<(), Refusal> {
        let slot = kind.slot(edge, identity);
        // A session that was stored in version 1 has no slot yet.
        if slot.read_bytes().await?.is_none()
            && !self.reserve(edge, kind, limit).await?
            && StoredSession::read(edge.client(), identity)
                .await?
                .is_none_or(|stored| stored.id().is_some())
        {
            return Err(quota_exceeded(limit));
        }
        slot.update(|_: Option<Timestamp>| Ok((Some(edge.now()), ())))
            .await
    }

    /// Counts one more slot. Returns `false` if there is no room for it.
    async fn reserve(&self, edge: &Edge, kind: SlotKind, limit: usize) -> Result<bool, Refusal> {
        let mut latest = self.0[kind as usize].lock().await;
        let mut count = match latest.filter(|count| Instant::now() < count.valid_until) {
            Some(count) if limit > MAX_SWEPT_AT_CONNECT => count,
            _ => count_slots(edge, kind).await?,
        };
        if (limit..=MAX_SWEPT_AT_CONNECT).contains(&count.slots) {
            sweep_kind(edge, kind).await?;
            count = count_slots(edge, kind).await?;
        }
        let has_room = count.slots < limit;
        count.slots += usize::from(has_room);
        *latest = Some(count);
        Ok(has_room)
    }
}

/// Frees the slots of sessions that have ended.
pub(super) async fn sweep(edge: &Edge) -> Result<(), Refusal> {
    sweep_kind(edge, SlotKind::Stream).await?;
    sweep_kind(edge, SlotKind::Default).await
}

async fn sweep_kind(edge: &Edge, kind: SlotKind) -> Result<(), Refusal> {
    let client = edge.client();
    let partition = client.partition_of_name(NAME);
    let prefix = kind.prefix().as_bytes();
    let mut pages = Pages::new(client, partition, Keyspace::SharedSubscription, prefix);
    while let Some(slots) = pages.next().await? {
        let ended = ended_slots(edge, kind, slots).await?;
        if !ended.is_empty() {
            free_slots(edge, &ended).await?;
        }
    }
    Ok(())
}

/// Deletes slots in one transaction, except those that have changed because their client has connected again.
async fn free_slots(edge: &Edge, slots: &[Entry]) -> Result<(), Refusal> {
    let client = edge.client();
    let partition = client.partition_of_name(NAME);
    let keys = Vec::from_iter(slots.iter().map(|slot| slot.key.clone()));
    // A conflict means that another slot has changed, and the next attempt leaves it out.
    for _ in 0..=slots.len() {
        let entries = client.read_entries(partition, keys.clone()).await?;
        let mut removal = Transaction::default();
        for (entry, ended) in entries.into_iter().zip(slots) {
            if let Some(entry) = entry.filter(|entry| entry.etag == ended.etag) {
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

async fn count_slots(edge: &Edge, kind: SlotKind) -> Result<Count, Refusal> {
    let client = edge.client();
    let partition = client.partition_of_name(NAME);
    let prefix = kind.prefix().as_bytes();
    let started_at = Instant::now();
    let slots = client
        .count_entries(partition, Keyspace::SharedSubscription, prefix)
        .await?;
    Ok(Count {
        slots: slots as usize,
        valid_until: started_at + MAX_COUNT_AGE.min(started_at.elapsed() * COUNT_REUSE_FACTOR),
    })
}

pub(super) async fn release(
    edge: &Edge,
    kind: SlotKind,
    identity: &Identity,
) -> Result<(), Refusal> {
    let slot = kind.slot(edge, identity);
    slot.update(|_: Option<Timestamp>| Ok((None, ()))).await
}

/// Returns the slots whose sessions have expired, or were deleted with their device.
async fn ended_slots(
    edge: &Edge,
    kind: SlotKind,
    slots: Vec<Entry>,
) -> Result<Vec<Entry>, Refusal> {
    let mut listed = Vec::new();
    let mut sessions = Vec::new();
    for slot in slots {
        let name = String::from_utf8_lossy(&slot.key.bytes[kind.prefix().len()..]);
        if let Ok(identity) = name.parse::<Identity>() {
            sessions.push(StoredEntry::of_session(edge.client(), &identity));
            listed.push(slot);
        }
    }
    // Taken before the reads, so that a session which is renewed after its read does not seem to have expired.
    let now = edge.now();
    let expiry = |bytes: &[u8]| Ok(StoredSession::from_bytes(bytes)?.expires_at);
    let expiries = read_many(sessions, expiry).await?;
    let mut ended = Vec::new();
    for (slot, expires_at) in listed.into_iter().zip(expiries) {
        let connected_at: Timestamp = decode(&slot.value)?;
        let has_ended = match expires_at {
            Some(expires_at) => connected_at <= expires_at && expires_at <= now,
            None => now.since(connected_at) > CLAIM_TIMEOUT,
        };
        if has_ended {
            ended.push(slot);
        }
    }
    Ok(ended)
}

fn quota_exceeded(limit: usize) -> Refusal {
    let reason = format!(
        "cannot keep the session: the hub keeps {limit} stream sessions already (mqtt.max_stream_sessions)"
    );
    Refusal::new(ErrorCode::IotHubQuotaExceeded, reason)
}
