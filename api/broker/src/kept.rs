//! Sessions that outlive their connection: one entry each, in the partition of their device.

mod quota;

use std::time::Duration;

use bincode::{Decode, Encode};
use roost_edge::{Edge, Refusal};
use roost_model::{Identity, Timestamp};

use crate::entry::{self, StoredEntry};
use crate::shared;
use crate::subscription::SubscriptionOptions;

/// A connected session is saved this often at least, so that the entry of one whose node has died expires.
pub(crate) const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(30 * 60);

/// The stored form of a session.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
struct Stored {
    /// The epoch of the connection that wrote it, and the number of that write. Older writes are dropped.
    fence: (u64, u64),
    expires_at: Timestamp,
    state: SessionState,
}

/// The state from which a session resumes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct SessionState {
    pub(crate) subscriptions: Vec<KeptSubscription>,
    /// For each partition, the first event that is not acknowledged. Empty unless the profile says `stream`.
    pub(crate) cursors: Vec<u64>,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct KeptSubscription {
    /// As the client wrote it.
    pub(crate) filter: String,
    pub(crate) options: SubscriptionOptions,
    /// The offsets at which the subscription began. Empty once the session's cursors have passed them.
    pub(crate) from: Vec<u64>,
}

/// A connection's handle to its stored session.
#[derive(Debug)]
pub(crate) struct KeptSession {
    edge: Edge,
    identity: Identity,
    fence: (u64, u64),
    /// How long the session outlives the connection; zero if it does not.
    pub(crate) expiry: Duration,
    pub(crate) is_stream: bool,
}

impl KeptSession {
    pub(crate) fn new(
        edge: Edge,
        identity: Identity,
        epoch: u64,
        expiry: Duration,
        is_stream: bool,
    ) -> Self {
        Self {
            edge,
            identity,
            fence: (epoch, 0),
            expiry,
            is_stream,
        }
    }

    /// Takes the stored session over, or discards it. Returns its state if it is resumed.
    ///
    /// # Errors
    /// 403002 when the hub has reached its limit of `stream` sessions.
    pub(crate) async fn claim(
        &self,
        clean_start: bool,
        max_streams: usize,
    ) -> Result<Option<SessionState>, Refusal> {
        let edge = &self.edge;
        let is_kept = !self.expiry.is_zero();
        if is_kept && self.is_stream {
            quota::acquire(edge, &self.identity, max_streams).await?;
        }
        let entry = StoredEntry::of_session(edge.client(), &self.identity);
        let claimed = entry.update(|before: Option<Stored>| {
            let resumes = !clean_start
                && before
                    .as_ref()
                    .is_some_and(|stored| stored.expires_at > edge.now());
            let before = before.map(|stored| stored.state);
            let stored = is_kept.then(|| Stored {
                fence: self.fence,
                expires_at: self.expires_at(true),
                state: before.clone().filter(|_| resumes).unwrap_or_default(),
            });
            Ok((stored, (before, resumes)))
        });
        let (before, resumes) = claimed.await?;
        if before.is_some() && !is_kept && self.is_stream {
            quota::release(edge, &self.identity).await?;
        }
        if resumes {
            return Ok(before);
        }
        let filters = before
            .iter()
            .flat_map(|state| &state.subscriptions)
            .map(|kept| kept.filter.as_str());
        let names: Vec<&str> = filters
            .filter(|filter| filter.starts_with("$share/"))
            .collect();
        for name in names {
            shared::forget(edge, name, &self.identity, self.fence.0).await?;
        }
        Ok(None)
    }

    /// Stores the state, unless a later write or a newer connection comes first. A session whose expiry has become
    /// zero is deleted.
    pub(crate) fn save(
        &mut self,
        state: SessionState,
        is_connected: bool,
    ) -> impl Future<Output = Result<(), Refusal>> + Send + use<> {
        self.fence.1 += 1;
        let edge = self.edge.clone();
        let identity = self.identity.clone();
        let fence = self.fence;
        let releases = self.expiry.is_zero() && self.is_stream;
        let stored = (!self.expiry.is_zero()).then(|| Stored {
            fence,
            expires_at: self.expires_at(is_connected),
            state,
        });
        async move {
            let entry = StoredEntry::of_session(edge.client(), &identity);
            let saved = entry.update(|before: Option<Stored>| match before {
                Some(before) if before.fence.0 == fence.0 && before.fence.1 < fence.1 => {
                    Ok((stored.clone(), true))
                }
                other => Ok((other, false)),
            });
            if saved.await? && releases {
                quota::release(&edge, &identity).await?;
            }
            Ok(())
        }
    }

    fn expires_at(&self, is_connected: bool) -> Timestamp {
        let grace = if is_connected {
            2 * HEARTBEAT_INTERVAL
        } else {
            Duration::ZERO
        };
        self.edge.now().saturating_add(self.expiry + grace)
    }
}

/// Returns `true` if `value` encodes an expired session.
pub(crate) fn is_expired(value: &[u8], now: Timestamp) -> bool {
    entry::decode::<Stored>(value).is_ok_and(|stored| stored.expires_at <= now)
}
