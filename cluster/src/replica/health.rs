//! Tracks whether a replica is fresh enough to serve reads.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// How long a replica serves reads without leader contact. Longer than a typical election.
const LEADER_CONTACT_TIMEOUT: Duration = Duration::from_secs(2);
/// A replica lags when it takes longer than this to apply a committed entry.
const MAX_APPLY_LAG: Duration = Duration::from_secs(1);

/// A replica's contact with its leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LeaderContact {
    IsLeader,
    /// The replica follows a leader that this node has a link to.
    Connected,
    None,
}

/// A replica's progress, as log indexes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Progress {
    pub(crate) contact: LeaderContact,
    /// The commit index that its leader last sent; the replica may not have that entry yet.
    pub(crate) committed: u64,
    pub(crate) applied: u64,
}

/// The results of earlier checks of a replica. A replica is checked only when a read needs it.
#[derive(Debug, Default)]
pub(crate) struct ReplicaHealth {
    staleness: Mutex<Staleness>,
}

#[derive(Debug, Default)]
struct Staleness {
    /// Since when every check has found no leader contact.
    disconnected_since: Option<Instant>,
    /// When the replica was seen lagging, and the index that it must apply to clear that.
    lagging_since: Option<(Instant, u64)>,
}

// === impl ReplicaHealth ===

impl ReplicaHealth {
    /// Returns whether the replica has had recent leader contact and does not lag.
    pub(crate) fn is_fresh(&self, progress: Progress, now: Instant) -> bool {
        self.staleness.lock().is_fresh(progress, now)
    }
}

// === impl Staleness ===

impl Staleness {
    fn is_fresh(&mut self, progress: Progress, now: Instant) -> bool {
        if progress.contact == LeaderContact::IsLeader {
            *self = Staleness::default();
            return true;
        }
        self.disconnected_since = match progress.contact {
            LeaderContact::None => self.disconnected_since.or(Some(now)),
            _ => None,
        };
        self.lagging_since = if progress.applied >= progress.committed {
            None
        } else {
            self.lagging_since
                .filter(|(_, target)| progress.applied < *target)
                .or(Some((now, progress.committed)))
        };
        let since = |begin: Instant| now.saturating_duration_since(begin);
        let is_disconnected = self
            .disconnected_since
            .is_some_and(|begin| since(begin) > LEADER_CONTACT_TIMEOUT);
        let lags = self
            .lagging_since
            .is_some_and(|(begin, _)| since(begin) > MAX_APPLY_LAG);
        !is_disconnected && !lags
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each check is (elapsed milliseconds, contact, committed, applied, expected freshness).
    fn assert_freshness(checks: &[(u64, LeaderContact, u64, u64, bool)]) {
        let health = ReplicaHealth::default();
        let begin = Instant::now();
        for (at, contact, committed, applied, expected) in checks.iter().copied() {
            let progress = Progress {
                contact,
                committed,
                applied,
            };
            let now = begin + Duration::from_millis(at);
            assert_eq!(health.is_fresh(progress, now), expected, "after {at} ms");
        }
    }

    #[test]
    fn a_replica_stays_fresh_through_an_election_but_not_long_without_a_leader() {
        assert_freshness(&[
            (0, LeaderContact::Connected, 5, 5, true),
            (100, LeaderContact::None, 5, 5, true),
            (1_500, LeaderContact::None, 5, 5, true),
            (2_200, LeaderContact::None, 5, 5, false),
            (2_300, LeaderContact::Connected, 5, 5, true),
            (2_400, LeaderContact::None, 5, 5, true),
        ]);
    }

    #[test]
    fn a_replica_that_keeps_up_is_fresh_at_any_write_rate() {
        assert_freshness(&[
            (0, LeaderContact::Connected, 10, 9, true),
            (900, LeaderContact::Connected, 200, 150, true),
            (1_800, LeaderContact::Connected, 400, 390, true),
        ]);
    }

    #[test]
    fn a_lagging_replica_is_stale_until_it_has_caught_up() {
        assert_freshness(&[
            (0, LeaderContact::Connected, 1_000, 10, true),
            (1_100, LeaderContact::Connected, 2_000, 500, false),
            (1_200, LeaderContact::Connected, 2_000, 1_200, true),
            (2_300, LeaderContact::Connected, 3_000, 1_300, false),
            (2_400, LeaderContact::Connected, 3_000, 3_000, true),
        ]);
    }

    #[test]
    fn a_leader_is_always_fresh() {
        assert_freshness(&[
            (0, LeaderContact::None, 9, 1, true),
            (5_000, LeaderContact::IsLeader, 9, 1, true),
            (5_100, LeaderContact::None, 9, 9, true),
        ]);
    }
}
