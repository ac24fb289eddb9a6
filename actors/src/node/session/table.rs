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
const EXPIRED_AT_ONCE: usize = 10_000;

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
    pub(crate) fn insert(&self, slot: Arc<EdgeSession>) {
        let mut sessions = self.by_partition.entry(slot.partition).or_default();
        let PartitionSessions {
            by_identity,
            summary,
        } = &mut *sessions;
        self.note_expiry(&slot);
        match by_identity.entry(slot.identity.clone()) {
            Entry::Vacant(free) => summary.insert(free.insert(slot).epoch),
            // Two connects raced, and the log ordered the existing session later.
            Entry::Occupied(held) if held.get().epoch > slot.epoch => {
                slot.close(CloseReason::Superseded)
            }
            Entry::Occupied(mut held) => {
                summary.remove(held.get().epoch);
                summary.insert(slot.epoch);
                held.insert(slot).close(CloseReason::Superseded);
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
    pub(crate) fn set_desired_version(&self, slot: &EdgeSession, version: u64) {
        if let Some(mut sessions) = self.by_partition.get_mut(&slot.partition) {
            sessions.summary.set_desired_version(slot.epoch, version);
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
        let slot = sessions.by_identity.get(identity)?;
        (slot.epoch == epoch && slot.close_reason().is_none()).then(|| Arc::clone(slot))
    }

    pub(crate) fn contains(&self, partition: PartitionId, identity: &Identity) -> bool {
        let sessions = self.by_partition.get(&partition);
        sessions.is_some_and(|held| held.by_identity.contains_key(identity))
    }

    /// Returns the subscriptions of an open plain MQTT session.
    pub(crate) fn subscriptions(
        &self,
        partition: PartitionId,
        identity: &Identity,
    ) -> Option<SubscriptionList> {
        let sessions = self.by_partition.get(&partition)?;
        let slot = sessions
            .by_identity
            .get(identity)
            .filter(|slot| slot.close_reason().is_none())?;
        slot.subscriptions.lock().as_deref().cloned()
    }

    /// Returns, for each of `sessions`, whether it is open on this node.
    pub(crate) fn hold(
        &self,
        partition: PartitionId,
        sessions: &[(Identity, ConnectionEpoch)],
    ) -> Vec<bool> {
        let held = |(identity, epoch): &(Identity, ConnectionEpoch)| {
            self.get(partition, identity, *epoch).is_some()
        };
        sessions.iter().map(held).collect()
    }

    /// Removes a session, unless a newer one has replaced it.
    pub(crate) fn remove(&self, slot: &EdgeSession) {
        if let Some(mut sessions) = self.by_partition.get_mut(&slot.partition) {
            let held = sessions.by_identity.get(&slot.identity);
            if held.is_some_and(|held| held.epoch == slot.epoch) {
                sessions.by_identity.remove(&slot.identity);
                sessions.summary.remove(slot.epoch);
            }
        }
    }

    /// Ends a session by order of its partition's leader. False when it is not here (yet).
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
            .and_then(|held| held.by_identity.get(identity))
        {
            // A newer session here means that the one in question has ended.
            Some(slot) if slot.epoch > epoch => true,
            Some(slot) if slot.epoch == epoch => {
                slot.close(reason);
                true
            }
            _ => false,
        }
    }

    /// The sessions whose devices live in a partition.
    pub(crate) fn of(&self, partition: PartitionId) -> Vec<Arc<EdgeSession>> {
        self.of_epochs(partition, |_| true)
    }

    /// Returns the sessions of a partition whose epochs satisfy `wanted`.
    pub(crate) fn of_epochs(
        &self,
        partition: PartitionId,
        wanted: impl Fn(ConnectionEpoch) -> bool,
    ) -> Vec<Arc<EdgeSession>> {
        let mut found: Vec<Arc<EdgeSession>> = Vec::new();
        if let Some(held) = self.by_partition.get(&partition) {
            found.extend(
                held.by_identity
                    .values()
                    .filter(|slot| wanted(slot.epoch))
                    .cloned(),
            );
        }
        found
    }

    /// Returns a partition's sessions, or `None` if there are more than `most`.
    pub(crate) fn of_few(
        &self,
        partition: PartitionId,
        most: usize,
    ) -> Option<Vec<Arc<EdgeSession>>> {
        let count = self
            .by_partition
            .get(&partition)
            .map_or(0, |held| held.by_identity.len());
        (count <= most).then(|| self.of(partition))
    }

    /// Returns whether any session belongs to `partition`.
    pub(crate) fn has_any_of(&self, partition: PartitionId) -> bool {
        let sessions = self.by_partition.get(&partition);
        sessions.is_some_and(|held| !held.by_identity.is_empty())
    }

    /// Returns the number of sessions.
    pub fn len(&self) -> usize {
        self.by_partition
            .iter()
            .map(|held| held.by_identity.len())
            .sum()
    }

    /// Returns `true` if there are no sessions.
    pub fn is_empty(&self) -> bool {
        self.by_partition
            .iter()
            .all(|held| held.by_identity.is_empty())
    }

    /// Registers the expiry of a session's new credential for [`Sessions::expire`].
    pub(crate) fn note_expiry(&self, slot: &EdgeSession) {
        if let Some((expires_at, _)) = slot.expiry() {
            self.first_expiry
                .fetch_min(expires_at.as_millis(), Ordering::AcqRel);
        }
    }

    /// Closes sessions with expired credentials: tokens after `grace`, certificates immediately. Closes at most
    /// [`EXPIRED_AT_ONCE`] per call, because all those devices will reconnect.
    pub(crate) fn expire(&self, now: Timestamp, grace: Duration) {
        if now.as_millis() < self.first_expiry.load(Ordering::Acquire) {
            return;
        }
        self.first_expiry.store(u64::MAX, Ordering::Release);
        let mut room = EXPIRED_AT_ONCE;
        let mut first = u64::MAX;
        self.for_each(|slot| {
            let (ends_at, reason) = match slot.expiry() {
                Some((at, AuthKind::Sas)) => (at.saturating_add(grace), CloseReason::TokenExpired),
                Some((at, AuthKind::X509)) => (at, CloseReason::CertificateExpired),
                None => return,
            };
            if ends_at > now || room == 0 {
                first = first.min(ends_at.as_millis());
            } else if slot.close_reason().is_none() {
                slot.close(reason);
                room -= 1;
            }
        });
        self.first_expiry.fetch_min(first, Ordering::AcqRel);
    }

    /// Closes all sessions with `reason`.
    pub fn close_all(&self, reason: CloseReason) {
        self.for_each(|slot| slot.close(reason));
    }

    pub(crate) fn for_each(&self, mut act: impl FnMut(&EdgeSession)) {
        for held in &self.by_partition {
            held.by_identity.values().for_each(|slot| act(slot));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::*;
    use crate::node::session::tests::slot;

    #[test]
    fn the_newest_session_of_an_identity_stays_whatever_order_they_come_in() {
        let epochs = [1, 2, 3];
        for first in epochs {
            for second in epochs.into_iter().filter(|epoch| *epoch != first) {
                let third = 6 - first - second;
                let sessions = Sessions::default();
                let slots = [first, second, third].map(|epoch| slot("d", 0, epoch));
                slots.iter().for_each(|slot| sessions.insert(slot.clone()));
                for slot in slots {
                    let held = sessions.get(slot.partition, &slot.identity, slot.epoch);
                    assert_eq!(held.is_some(), slot.epoch.get() == 3);
                    let is_summarized = sessions.with_summary(slot.partition, |summary| {
                        summary.epochs().contains(slot.epoch)
                    });
                    assert_eq!(is_summarized, held.is_some());
                }
            }
        }
    }

    #[test]
    fn racing_connects_keep_the_newest_session() {
        const ROUNDS: u64 = 20_000;
        let sessions = Sessions::default();
        let turn = Barrier::new(2);
        let lost = AtomicU32::new(0);
        // In every round one connect is newer than the session that is there, and one is older.
        let connect = |first: u64| {
            for round in 0..ROUNDS {
                turn.wait();
                sessions.insert(slot("d", 0, first + 2 * round));
                turn.wait();
                let newest = slot("d", 0, 4 + 2 * round);
                let held = sessions.get(newest.partition, &newest.identity, newest.epoch);
                lost.fetch_add(u32::from(held.is_none()), Ordering::Relaxed);
            }
        };
        std::thread::scope(|scope| {
            scope.spawn(|| connect(1));
            connect(4);
        });
        assert_eq!(lost.into_inner(), 0, "live sessions that their node forgot");
    }

    #[test]
    fn sessions_are_told_apart_by_partition() {
        let sessions = Sessions::default();
        let one = slot("a", 0, 1);
        let other = slot("b", 1, 1);
        sessions.insert(Arc::clone(&one));
        sessions.insert(Arc::clone(&other));
        assert_eq!((sessions.len(), sessions.of(PartitionId(1)).len()), (2, 1));
        sessions.remove(&other);
        assert!(sessions.has_any_of(PartitionId(0)) && !sessions.has_any_of(PartitionId(1)));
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
