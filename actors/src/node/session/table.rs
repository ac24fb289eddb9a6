//! The sessions of a node.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use dashmap::DashMap;
use roost_model::{AuthKind, ConnectionEpoch, Identity, PartitionId, Timestamp};
use roost_partition::SessionSummary;

use super::EdgeSession;
use crate::wire::report::SubscriptionList;
use crate::wire::session::CloseReason;

/// The maximum number of a hub's sessions closed per second for expired credentials.
const MAX_EXPIRIES_PER_CALL: usize = 10_000;

/// A hub's sessions at this node, by partition, so that work for one partition does not visit the
/// others.
#[derive(Debug, Default)]
pub struct Sessions {
    by_partition: DashMap<PartitionId, PartitionSessions>,
    /// A lower bound on the expiry of all credentials, in milliseconds.
    first_expiry: AtomicU64,
}

#[derive(Debug, Default)]
struct PartitionSessions {
    by_identity: HashMap<Identity, Arc<EdgeSession>>,
    summary: SessionSummary,
}

// === impl Sessions ===

impl Sessions {
    /// Inserts a session. If the identity already has one on this node, the older of the two is closed.
    pub(crate) fn insert(&self, session: Arc<EdgeSession>) {
        let mut sessions = self.by_partition.entry(session.partition).or_default();
        let PartitionSessions {
            by_identity,
            summary,
        } = &mut *sessions;
        self.track_expiry(&session);
        match by_identity.entry(session.identity.clone()) {
            Entry::Vacant(vacant) => summary.insert(vacant.insert(session).epoch),
            // Two connects raced, and the log ordered the existing session later.
            Entry::Occupied(entry) if entry.get().epoch > session.epoch => {
                session.close(CloseReason::Superseded)
            }
            Entry::Occupied(mut entry) => {
                summary.remove(entry.get().epoch);
                summary.insert(session.epoch);
                entry.insert(session).close(CloseReason::Superseded);
            }
        }
    }

    /// Calls `read` with the summary of a partition's sessions, under the table's lock.
    pub(crate) fn with_summary<T>(
        &self,
        partition: PartitionId,
        read: impl FnOnce(&SessionSummary) -> T,
    ) -> T {
        read(&self.by_partition.entry(partition).or_default().summary)
    }

    /// Records that the changes of desired properties up to `version` were forwarded to a session.
    pub(crate) fn set_desired_version(&self, session: &EdgeSession, version: u64) {
        if let Some(mut sessions) = self.by_partition.get_mut(&session.partition) {
            sessions.summary.set_desired_version(session.epoch, version);
        }
    }

    /// Looks up an open session.
    pub(crate) fn get(
        &self,
        partition: PartitionId,
        identity: &Identity,
        epoch: ConnectionEpoch,
    ) -> Option<Arc<EdgeSession>> {
        let sessions = self.by_partition.get(&partition)?;
        let session = sessions.by_identity.get(identity)?;
        (session.epoch == epoch && session.close_reason().is_none()).then(|| Arc::clone(session))
    }

    pub(crate) fn contains(&self, partition: PartitionId, identity: &Identity) -> bool {
        let sessions = self.by_partition.get(&partition);
        sessions.is_some_and(|entry| entry.by_identity.contains_key(identity))
    }

    /// Returns the subscriptions of an open plain MQTT session.
    pub(crate) fn subscriptions(
        &self,
        partition: PartitionId,
        identity: &Identity,
    ) -> Option<SubscriptionList> {
        let sessions = self.by_partition.get(&partition)?;
        let session = sessions
            .by_identity
            .get(identity)
            .filter(|session| session.close_reason().is_none())?;
        session.subscriptions.lock().as_deref().cloned()
    }

    /// Returns, for each of `sessions`, whether it is open on this node.
    pub(crate) fn are_open(
        &self,
        partition: PartitionId,
        sessions: &[(Identity, ConnectionEpoch)],
    ) -> Vec<bool> {
        let entry = |(identity, epoch): &(Identity, ConnectionEpoch)| {
            self.get(partition, identity, *epoch).is_some()
        };
        sessions.iter().map(entry).collect()
    }

    /// Removes a session, unless a newer one has replaced it.
    pub(crate) fn remove(&self, session: &EdgeSession) {
        if let Some(mut sessions) = self.by_partition.get_mut(&session.partition) {
            let entry = sessions.by_identity.get(&session.identity);
            if entry.is_some_and(|entry| entry.epoch == session.epoch) {
                sessions.by_identity.remove(&session.identity);
                sessions.summary.remove(session.epoch);
            }
        }
    }

    /// Ends a session at the request of its partition's leader. Returns `false` if it is not in the table.
    pub(crate) fn close(
        &self,
        partition: PartitionId,
        identity: &Identity,
        epoch: ConnectionEpoch,
        reason: CloseReason,
    ) -> bool {
        let sessions = self.by_partition.get(&partition);
        match sessions
            .as_ref()
            .and_then(|entry| entry.by_identity.get(identity))
        {
            // A newer session has already replaced the one to close.
            Some(session) if session.epoch > epoch => true,
            Some(session) if session.epoch == epoch => {
                session.close(reason);
                true
            }
            _ => false,
        }
    }

    /// Returns the sessions whose devices belong to `partition`.
    pub(crate) fn in_partition(&self, partition: PartitionId) -> Vec<Arc<EdgeSession>> {
        self.filter_by_epoch(partition, |_| true)
    }

    /// Returns the sessions of a partition whose epochs satisfy `predicate`.
    pub(crate) fn filter_by_epoch(
        &self,
        partition: PartitionId,
        predicate: impl Fn(ConnectionEpoch) -> bool,
    ) -> Vec<Arc<EdgeSession>> {
        let mut found: Vec<Arc<EdgeSession>> = Vec::new();
        if let Some(entry) = self.by_partition.get(&partition) {
            found.extend(
                entry
                    .by_identity
                    .values()
                    .filter(|session| predicate(session.epoch))
                    .cloned(),
            );
        }
        found
    }

    /// Returns a partition's sessions, or `None` if there are more than `limit`.
    pub(crate) fn in_partition_up_to(
        &self,
        partition: PartitionId,
        limit: usize,
    ) -> Option<Vec<Arc<EdgeSession>>> {
        let count = self
            .by_partition
            .get(&partition)
            .map_or(0, |entry| entry.by_identity.len());
        (count <= limit).then(|| self.in_partition(partition))
    }

    /// Returns whether any session belongs to `partition`.
    pub(crate) fn has_any_in(&self, partition: PartitionId) -> bool {
        let sessions = self.by_partition.get(&partition);
        sessions.is_some_and(|entry| !entry.by_identity.is_empty())
    }

    /// Returns the number of sessions.
    pub fn len(&self) -> usize {
        self.by_partition
            .iter()
            .map(|entry| entry.by_identity.len())
            .sum()
    }

    /// Returns `true` if there are no sessions.
    pub fn is_empty(&self) -> bool {
        self.by_partition
            .iter()
            .all(|entry| entry.by_identity.is_empty())
    }

    /// Registers the expiry of a session's new credential for [`Sessions::expire`].
    pub(crate) fn track_expiry(&self, session: &EdgeSession) {
        if let Some((expires_at, _)) = session.expiry() {
            self.first_expiry
                .fetch_min(expires_at.as_millis(), Ordering::AcqRel);
        }
    }

    /// Closes sessions with expired credentials: tokens after `grace`, certificates immediately. Closes at most
    /// [`MAX_EXPIRIES_PER_CALL`] per call, because all those devices will reconnect.
    pub(crate) fn expire(&self, now: Timestamp, grace: Duration) {
        if now.as_millis() < self.first_expiry.load(Ordering::Acquire) {
            return;
        }
        self.first_expiry.store(u64::MAX, Ordering::Release);
        let mut remaining = MAX_EXPIRIES_PER_CALL;
        let mut first = u64::MAX;
        self.for_each(|session| {
            let (ends_at, reason) = match session.expiry() {
                Some((at, AuthKind::Sas)) => (at.saturating_add(grace), CloseReason::TokenExpired),
                Some((at, AuthKind::X509)) => (at, CloseReason::CertificateExpired),
                None => return,
            };
            if ends_at > now || remaining == 0 {
                first = first.min(ends_at.as_millis());
            } else if session.close_reason().is_none() {
                session.close(reason);
                remaining -= 1;
            }
        });
        self.first_expiry.fetch_min(first, Ordering::AcqRel);
    }

    /// Closes all sessions with `reason`.
    pub fn close_all(&self, reason: CloseReason) {
        self.for_each(|session| session.close(reason));
    }

    pub(crate) fn for_each(&self, mut visit: impl FnMut(&EdgeSession)) {
        for entry in &self.by_partition {
            entry
                .by_identity
                .values()
                .for_each(|session| visit(session));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::*;
    use crate::node::session::tests::new_session;

    #[test]
    fn the_newest_session_is_kept_in_any_insertion_order() {
        let epochs = [1, 2, 3];
        for first in epochs {
            for second in epochs.into_iter().filter(|epoch| *epoch != first) {
                let third = 6 - first - second;
                let sessions = Sessions::default();
                let candidates = [first, second, third].map(|epoch| new_session("d", 0, epoch));
                candidates
                    .iter()
                    .for_each(|session| sessions.insert(session.clone()));
                for session in candidates {
                    let entry = sessions.get(session.partition, &session.identity, session.epoch);
                    assert_eq!(entry.is_some(), session.epoch.get() == 3);
                    let is_summarized = sessions.with_summary(session.partition, |summary| {
                        summary.epochs().contains(session.epoch)
                    });
                    assert_eq!(is_summarized, entry.is_some());
                }
            }
        }
    }

    #[test]
    fn racing_connects_keep_the_newest_session() {
        const ROUNDS: u64 = 20_000;
        let sessions = Sessions::default();
        let barrier = Barrier::new(2);
        let lost = AtomicU32::new(0);
        // In every round, one connect has a higher epoch than the existing session, and one a lower epoch.
        let connect = |first: u64| {
            for round in 0..ROUNDS {
                barrier.wait();
                sessions.insert(new_session("d", 0, first + 2 * round));
                barrier.wait();
                let newest = new_session("d", 0, 4 + 2 * round);
                let entry = sessions.get(newest.partition, &newest.identity, newest.epoch);
                lost.fetch_add(u32::from(entry.is_none()), Ordering::Relaxed);
            }
        };
        std::thread::scope(|scope| {
            scope.spawn(|| connect(1));
            connect(4);
        });
        assert_eq!(
            lost.into_inner(),
            0,
            "live sessions are missing from the table"
        );
    }

    #[test]
    fn sessions_are_indexed_by_partition() {
        let sessions = Sessions::default();
        let one = new_session("a", 0, 1);
        let other = new_session("b", 1, 1);
        sessions.insert(Arc::clone(&one));
        sessions.insert(Arc::clone(&other));
        assert_eq!(
            (sessions.len(), sessions.in_partition(PartitionId(1)).len()),
            (2, 1)
        );
        sessions.remove(&other);
        assert!(sessions.has_any_in(PartitionId(0)) && !sessions.has_any_in(PartitionId(1)));
        assert!(sessions.close(
            PartitionId(0),
            &one.identity,
            one.epoch,
            CloseReason::Shutdown
        ));
        assert!(!sessions.close(
            PartitionId(1),
            &other.identity,
            other.epoch,
            CloseReason::Shutdown
        ));
        assert_eq!(one.close_reason(), Some(CloseReason::Shutdown));
    }
}
