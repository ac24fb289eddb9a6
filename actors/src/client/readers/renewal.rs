//! Renews the leases of this node's readers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use roost_model::PartitionId;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::ask;
use crate::node::Context;
use crate::wire::readers::RenewLeases;

/// The longest time between two renewals.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(5);
/// Backoff after a renewal that reached no leader.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);
/// The timeout of one renewal.
const RENEWAL_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the release of a closed reader's lease is retried. After that, the lease expires at the leader.
const DEPARTURE_WINDOW: Duration = Duration::from_secs(10);

/// The next renewal of each partition.
#[derive(Debug, Default)]
struct RenewalSchedule {
    /// The renewal time of each partition that has, or recently had, a reader on this node.
    due: BTreeMap<PartitionId, Instant>,
    /// Partitions with a renewal in flight; one at a time, so that the newest arrives last.
    in_flight: BTreeSet<PartitionId>,
    /// The retry deadline for each partition whose last reader has left.
    departures: BTreeMap<PartitionId, Instant>,
}

/// Renews this node's leases, for as long as the hub is served.
pub(crate) async fn renew_leases(context: Arc<Context>) {
    let mut schedule = RenewalSchedule::default();
    let mut renewals = JoinSet::new();
    loop {
        schedule.schedule_changed(&context, Instant::now());
        for partition in schedule.take_due(Instant::now()) {
            let context = Arc::clone(&context);
            renewals.spawn(async move {
                (
                    partition,
                    renew_once(&context, partition, RENEWAL_TIMEOUT).await,
                )
            });
        }
        let next = schedule.next();
        tokio::select! {
            biased;
            () = context.readers.renewal_needed.notified() => {}
            () = sleep_until(next) => {}
            Some(joined) = renewals.join_next(), if !renewals.is_empty() => {
                // Renewals neither panic nor are aborted.
                if let Ok((partition, renewed)) = joined {
                    let has_readers = context.readers.partitions().contains(&partition);
                    schedule.finish_renewal(partition, renewed, has_readers, Instant::now());
                }
            }
        }
    }
}

/// Renews this node's leases of a partition. Returns `false` if no leader responded.
async fn renew_once(context: &Arc<Context>, partition: PartitionId, timeout: Duration) -> bool {
    let (below, claims) = context.readers.claims(partition);
    let numbers: Vec<u64> = claims.iter().map(|claim| claim.number).collect();
    let request = RenewLeases {
        node: context.cluster.me(),
        below,
        claims,
    };
    let deadline = Instant::now() + timeout;

    let Ok(verdicts) = ask::leader_once(context, partition, request, deadline).await else {
        return false;
    };
    for (number, verdict) in numbers.into_iter().zip(verdicts) {
        if let Some(denial) = verdict {
            context.evict_reader(partition, number, denial);
        }
    }
    true
}

async fn sleep_until(at: Option<Instant>) {
    match at {
        Some(at) => tokio::time::sleep_until(at).await,
        None => std::future::pending().await,
    }
}

// === impl RenewalSchedule ===

impl RenewalSchedule {
    /// Schedules the partitions whose readers have changed.
    fn schedule_changed(&mut self, context: &Context, now: Instant) {
        for partition in context.readers.partitions() {
            self.due.entry(partition).or_insert(now + RENEWAL_INTERVAL);
            self.departures.remove(&partition);
        }
        for partition in context.readers.take_changed() {
            self.due.insert(partition, now);
            self.departures.insert(partition, now + DEPARTURE_WINDOW);
        }
    }

    /// Returns the partitions that are due for renewal and marks them as in flight.
    fn take_due(&mut self, now: Instant) -> Vec<PartitionId> {
        let due = self.due.iter();
        let due = due.filter(|(partition, at)| **at <= now && !self.in_flight.contains(partition));
        let due: Vec<_> = due.map(|(partition, _)| *partition).collect();
        for partition in &due {
            // A change from now on makes the partition due again.
            self.due.insert(*partition, now + RENEWAL_INTERVAL);
            self.in_flight.insert(*partition);
        }
        due
    }

    fn finish_renewal(
        &mut self,
        partition: PartitionId,
        renewed: bool,
        has_readers: bool,
        now: Instant,
    ) {
        self.in_flight.remove(&partition);
        let is_expired = self
            .departures
            .get(&partition)
            .is_none_or(|end| *end <= now);
        let changed = self.due.get(&partition).is_some_and(|at| *at <= now);
        if !renewed && (has_readers || !is_expired) {
            self.due.insert(partition, now + RETRY_BACKOFF);
        } else if !has_readers && !changed {
            self.due.remove(&partition);
            self.departures.remove(&partition);
        }
    }

    fn next(&self) -> Option<Instant> {
        let idle = self.due.iter();
        let idle = idle.filter(|(partition, _)| !self.in_flight.contains(partition));
        idle.map(|(_, at)| *at).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PARTITION: PartitionId = PartitionId(2);

    fn schedule(now: Instant) -> RenewalSchedule {
        let mut schedule = RenewalSchedule::default();
        schedule.due.insert(PARTITION, now);
        schedule
    }

    #[test]
    fn leases_are_renewed_periodically_and_sooner_after_a_failure() {
        let now = Instant::now();
        let mut schedule = schedule(now);
        assert_eq!(schedule.take_due(now), [PARTITION]);
        assert!(
            schedule.take_due(now + RENEWAL_INTERVAL).is_empty(),
            "one at a time"
        );
        schedule.finish_renewal(PARTITION, true, true, now);
        assert_eq!(schedule.next(), Some(now + RENEWAL_INTERVAL));
        schedule.take_due(now + RENEWAL_INTERVAL);
        schedule.finish_renewal(PARTITION, false, true, now + RENEWAL_INTERVAL);
        assert_eq!(
            schedule.next(),
            Some(now + RENEWAL_INTERVAL + RETRY_BACKOFF)
        );
    }

    #[test]
    fn releasing_a_lease_is_retried_until_a_leader_answers() {
        let now = Instant::now();
        let mut schedule = schedule(now);
        schedule
            .departures
            .insert(PARTITION, now + DEPARTURE_WINDOW);
        schedule.take_due(now);
        schedule.finish_renewal(PARTITION, false, false, now);
        assert_eq!(schedule.take_due(now + RETRY_BACKOFF), [PARTITION]);
        schedule.finish_renewal(PARTITION, true, false, now + RETRY_BACKOFF);
        assert_eq!(schedule.next(), None);
    }

    #[test]
    fn retries_stop_for_a_leaderless_partition_without_readers() {
        let now = Instant::now();
        let mut schedule = schedule(now);
        schedule
            .departures
            .insert(PARTITION, now + DEPARTURE_WINDOW);
        schedule.take_due(now + DEPARTURE_WINDOW);
        schedule.finish_renewal(PARTITION, false, false, now + DEPARTURE_WINDOW);
        assert_eq!(schedule.next(), None);
    }

    #[test]
    fn a_reader_change_during_a_renewal_schedules_another_renewal() {
        let now = Instant::now();
        let mut schedule = schedule(now);
        schedule.take_due(now);
        schedule.due.insert(PARTITION, now);
        schedule.finish_renewal(PARTITION, true, false, now);
        assert_eq!(schedule.take_due(now), [PARTITION]);
    }
}
