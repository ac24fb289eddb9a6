//! Sessions that outlive their connection, stored in the partition of their device.

mod list;
mod quota;
mod rights;
mod rows;
mod stored;
mod waiting;

use std::time::Duration;

use futures::FutureExt as _;
use roost_edge::{Edge, Refusal, Session};
use roost_model::{ETag, ErrorCode, Identity, Timestamp};
use tokio::time::{Instant, sleep};

pub use self::list::{SessionSummary, list_sessions};
pub(crate) use self::quota::{Quota, SlotKind};
pub(crate) use self::rights::KeptRights;
pub(crate) use self::rows::{ReceiptRow, read_sessions};
use self::stored::{Extension, Fence};
pub(crate) use self::stored::{
    KeptDelivery, KeptReplay, KeptSubscription, Location, Progress, StoredSession,
};
pub(crate) use self::waiting::{record_expiry, record_refused};
use crate::entry::StoredEntry;
use crate::{shared, task};

/// Maximum interval between saves of a connected session. Each save extends the expiry, so the entry expires if the
/// node crashes.
pub(crate) const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(30 * 60);
/// How long a connection waits for its predecessor's last save, which never comes after a crash.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(3);
const HANDOVER_BACKOFF: Duration = Duration::from_millis(10);

/// A connection's handle to its stored session.
#[derive(Debug)]
pub(crate) struct KeptSession {
    edge: Edge,
    identity: Identity,
    fence: Fence,
    connected_at: Timestamp,
    /// The session's id, which is the epoch of its first connection.
    pub(crate) id: u64,
    /// How long the session outlives the connection; zero if it does not.
    pub(crate) expiry: Duration,
    is_stream_mode: bool,
    /// The kind of slot that the session has while it is kept.
    slot: Option<SlotKind>,
}

impl KeptSession {
    pub(crate) fn new(
        edge: Edge,
        session: &Session,
        expiry: Duration,
        is_stream_mode: bool,
        slot: Option<SlotKind>,
    ) -> Self {
        let epoch = session.epoch().get();
        Self {
            identity: session.identity().clone(),
            fence: (epoch, 0),
            connected_at: edge.now(),
            id: epoch,
            expiry,
            is_stream_mode,
            slot,
            edge,
        }
    }

    /// Returns whether the session has an entry while it is connected. A session in `queue` mode is stored even if it
    /// is not persistent, because command publishers need its filters.
    pub(crate) fn is_stored(&self) -> bool {
        !self.expiry.is_zero() || !self.is_stream_mode
    }

    /// Returns the number of the latest save that was started.
    pub(crate) fn last_save(&self) -> u64 {
        self.fence.1
    }

    /// Takes over or discards the stored session. Returns the session if it is resumed.
    ///
    /// # Errors
    /// 400027 if a later connection has the session.
    pub(crate) async fn claim(
        &mut self,
        session: &Session,
        clean_start: bool,
    ) -> Result<Option<StoredSession>, Refusal> {
        if !clean_start {
            self.await_handover().await?;
        }
        let entry = StoredEntry::of_session(self.edge.client(), &self.identity);
        let claimed = entry.update_bytes(|before| {
            if let Some(reason) = session.closed().now_or_never() {
                return Err(Refusal::from(reason));
            }
            let before = before.map(StoredSession::from_bytes).transpose()?;
            // This node may have stalled since the attach, and may not have detected the takeover yet.
            if before
                .as_ref()
                .is_some_and(|stored| stored.fence.0 > self.fence.0)
            {
                return Err(taken_over());
            }
            let resumed = before
                .clone()
                .filter(|stored| !clean_start && self.can_resume(stored));
            let resumes = resumed.is_some();
            let after = self
                .is_stored()
                .then(|| self.mark_claimed(resumed.unwrap_or_default()).to_bytes());
            Ok((after, (before, resumes)))
        });
        let (_, (Some(mut before), resumes)) = claimed.await? else {
            return Ok(None);
        };
        let client = self.edge.client();
        let has_expired = before.expires_at <= self.edge.now();
        if let Some(id) = before.id().filter(|_| resumes || has_expired) {
            let entry = rows::progress_entry(client, &self.identity, id);
            before.update_progress(entry.read().await?);
        }
        if let Some(kind) = self.slot.filter(|_| self.expiry.is_zero()) {
            quota::release(&self.edge, kind, &self.identity).await?;
        }
        if resumes {
            self.id = before.id().unwrap_or(self.id);
            return Ok(Some(before));
        }
        if has_expired {
            client.spawn(record_expiry(client.clone(), self.identity.clone(), before));
            return Ok(None);
        }
        for kept in &before.subscriptions {
            if kept.filter.starts_with("$share/") {
                shared::forget(&self.edge, &kept.filter, &self.identity, self.fence.0).await?;
            }
        }
        Ok(None)
    }

    fn can_resume(&self, stored: &StoredSession) -> bool {
        // A claim that is retried after a lost response finds the session that it created itself. That is not a
        // resumption.
        let is_new = stored.id() == Some(self.fence.0) && stored.subscriptions.is_empty();
        !is_new && stored.is_persistent() && stored.expires_at > self.edge.now()
    }

    /// Waits for the previous connection to save its unacknowledged messages.
    async fn await_handover(&self) -> Result<(), Refusal> {
        let started_at = Instant::now();
        loop {
            let stored = StoredSession::read(self.edge.client(), &self.identity).await?;
            let is_in_use = stored.is_some_and(|stored| {
                let is_idle =
                    stored.subscriptions.is_empty() && stored.progress.deliveries.is_empty();
                self.can_resume(&stored) && stored.is_connected() && !is_idle
            });
            let waited = started_at.elapsed();
            if !is_in_use || waited >= HANDOVER_TIMEOUT {
                return Ok(());
            }
            sleep(waited.max(HANDOVER_BACKOFF).min(HANDOVER_TIMEOUT - waited)).await;
        }
    }

    fn mark_claimed(&self, mut stored: StoredSession) -> StoredSession {
        stored.fence = self.fence;
        stored.expires_at = self.expires_at(true);
        match &mut stored.extension {
            Some(extension) => {
                extension.is_connected = true;
                extension.is_persistent = !self.expiry.is_zero();
            }
            None => stored.extension = Some(self.extension(None, true)),
        }
        stored
    }

    fn extension(&self, rights: Option<KeptRights>, is_connected: bool) -> Extension {
        Extension {
            id: self.id,
            is_persistent: !self.expiry.is_zero(),
            is_connected,
            rights,
            rights_at: self.connected_at,
            saved_at: self.edge.now(),
        }
    }

    /// Stores the whole session, unless a newer save has already been applied, and returns the entry's version. A
    /// session that has ended is deleted.
    ///
    /// # Errors
    /// 400027 if the entry no longer belongs to this connection.
    pub(crate) fn save(
        &mut self,
        subscriptions: Vec<KeptSubscription>,
        rights: KeptRights,
        progress: Progress,
        is_connected: bool,
    ) -> impl Future<Output = Result<Option<ETag>, Refusal>> + Send + use<> {
        self.fence.1 += 1;
        let edge = self.edge.clone();
        let identity = self.identity.clone();
        let fence = self.fence;
        let has_ended = self.expiry.is_zero() && !is_connected;
        let released_slot = self.slot.filter(|_| has_ended);
        let stored = StoredSession {
            fence,
            expires_at: self.expires_at(is_connected),
            subscriptions,
            progress: Progress { fence, ..progress },
            extension: Some(self.extension(Some(rights), is_connected)),
        };
        async move {
            let entry = StoredEntry::of_session(edge.client(), &identity);
            let saved = entry.update_bytes(|bytes| {
                let before = bytes.map(StoredSession::from_bytes).transpose()?;
                match before.filter(|before| before.fence.0 == fence.0) {
                    Some(before) if before.fence < fence => {
                        Ok(((!has_ended).then(|| stored.to_bytes()), ()))
                    }
                    Some(_) => Ok((bytes.map(<[u8]>::to_vec), ())),
                    None => Err(taken_over()),
                }
            });
            let (etag, ()) = saved.await?;
            if let Some(kind) = released_slot {
                quota::release(&edge, kind, &identity).await?;
            }
            Ok(etag)
        }
    }

    /// Starts to store only the progress of session `id`. That fails unless the main entry still has the version `etag`.
    pub(crate) fn save_progress(
        &mut self,
        id: u64,
        etag: ETag,
        mut progress: Progress,
    ) -> task::Task<Result<Option<ETag>, Refusal>> {
        self.fence.1 += 1;
        progress.fence = self.fence;
        let client = self.edge.client();
        let main = StoredEntry::of_session(client, &self.identity);
        let entry = rows::progress_entry(client, &self.identity, id);
        task::spawn(client, async move {
            entry
                .put_if(&progress, &main, etag)
                .await
                .map(|()| Some(etag))
        })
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

fn taken_over() -> Refusal {
    Refusal::new(
        ErrorCode::ConnectionForcefullyClosedOnNewConnection,
        "another connection has taken over the session",
    )
}

/// Returns `true` if `value` encodes an expired session.
pub(crate) fn is_expired(value: &[u8], now: Timestamp) -> bool {
    StoredSession::from_bytes(value).is_ok_and(|stored| stored.expires_at <= now)
}

/// Deletes the remaining entries of sessions that have ended.
pub(crate) async fn sweep(edge: &Edge) -> Result<(), Refusal> {
    for partition in edge.client().partitions() {
        rows::sweep(edge.client(), partition).await?;
    }
    quota::sweep(edge).await
}
