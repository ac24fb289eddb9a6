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
const EVERY: Duration = Duration::from_secs(5);
/// The pause after a renewal that reached no leader.
const RETRY: Duration = Duration::from_millis(100);
/// The timeout of one renewal.
const DEADLINE: Duration = Duration::from_secs(2);
/// How long a reader's departure is retried. After that, the lease expires at the leader.
const DEPARTURE_WINDOW: Duration = Duration::from_secs(10);

/// The next renewal of each partition.
#[derive(Debug, Default)]
struct RenewalSchedule {
    /// Partitions that are read here, or were a moment ago.
    due: BTreeMap<PartitionId, Instant>,
    /// Partitions with a renewal in flight; one at a time, so that the newest arrives last.
    busy: BTreeSet<PartitionId>,
    /// The end of retries for partitions whose last reader has left.
    departures: BTreeMap<PartitionId, Instant>,
}

/// Renews this node's leases, for as long as the hub is served.
pub(crate) async fn renew_leases(context: Arc<Context>) {
    let mut schedule = RenewalSchedule::default();
    let mut telling = JoinSet::new();
    loop {
        schedule.note_changes(&context, Instant::now());
        for partition in schedule.take_due(Instant::now()) {
            let context = Arc::clone(&context);
            telling
                .spawn(async move { (partition, renew_once(&context, partition, DEADLINE).await) });
        }
        let next = schedule.next();
        tokio::select! {
            biased;
            () = context.readers.news.notified() => {}
            () = sleep_until(next) => {}
            Some(told) = telling.join_next(), if !telling.is_empty() => {
                // Renewals neither panic nor are aborted.
                if let Ok((partition, heard)) = told {
                    let reads = context.readers.partitions().contains(&partition);
                    schedule.finish_renewal(partition, heard, reads, Instant::now());
                }
            }
        }
    }
}

/// Renews this node's leases of a partition. False when no leader answered.
async fn renew_once(context: &Arc<Context>, partition: PartitionId, within: Duration) -> bool {
    let (below, claims) = context.readers.claims(partition);
    let numbers: Vec<u64> = claims.iter().map(|claim| claim.number).collect();
    let request = RenewLeases {
        node: context.cluster.me(),
        below,
        claims,
    };
    let give_up = Instant::now() + within;

    let Ok(verdicts) = ask::leader_once(context, partition, request, give_up).await else {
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
    fn note_changes(&mut self, context: &Context, now: Instant) {
        for partition in context.readers.partitions() {
            self.due.entry(partition).or_insert(now + EVERY);
            self.departures.remove(&partition);
        }
        for partition in context.readers.take_changed() {
            self.due.insert(partition, now);
            self.departures.insert(partition, now + DEPARTURE_WINDOW);
        }
    }

    /// The partitions whose leaders are to be told now.
    fn take_due(&mut self, now: Instant) -> Vec<PartitionId> {
        let due = self.due.iter();
        let due = due.filter(|(partition, at)| **at <= now && !self.busy.contains(partition));
        let due: Vec<_> = due.map(|(partition, _)| *partition).collect();
        for partition in &due {
            // A change from now on makes the partition due again.
            self.due.insert(*partition, now + EVERY);
            self.busy.insert(*partition);
        }
        due
    }

    fn finish_renewal(&mut self, partition: PartitionId, heard: bool, reads: bool, now: Instant) {
        self.busy.remove(&partition);
        let over = self
            .departures
            .get(&partition)
            .is_none_or(|end| *end <= now);
        let changed = self.due.get(&partition).is_some_and(|at| *at <= now);
        if !heard && (reads || !over) {
            self.due.insert(partition, now + RETRY);
        } else if !reads && !changed {
            self.due.remove(&partition);
            self.departures.remove(&partition);
        }
    }

    fn next(&self) -> Option<Instant> {
        let idle = self.due.iter();
        let idle = idle.filter(|(partition, _)| !self.busy.contains(partition));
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
    fn a_leader_is_told_again_every_few_seconds_and_sooner_when_none_heard() {
        let now = Instant::now();
        let mut schedule = schedule(now);
        assert_eq!(schedule.take_due(now), [PARTITION]);
        assert!(schedule.take_due(now + EVERY).is_empty(), "one at a time");
        schedule.finish_renewal(PARTITION, true, true, now);
        assert_eq!(schedule.next(), Some(now + EVERY));
        schedule.take_due(now + EVERY);
        schedule.finish_renewal(PARTITION, false, true, now + EVERY);
        assert_eq!(schedule.next(), Some(now + EVERY + RETRY));
    }

    #[test]
    fn a_departure_is_retried_until_a_leader_answers() {
        let now = Instant::now();
        let mut schedule = schedule(now);
        schedule
            .departures
            .insert(PARTITION, now + DEPARTURE_WINDOW);
        schedule.take_due(now);
        schedule.finish_renewal(PARTITION, false, false, now);
        assert_eq!(schedule.take_due(now + RETRY), [PARTITION]);
        schedule.finish_renewal(PARTITION, true, false, now + RETRY);
        assert_eq!(schedule.next(), None);
    }

    #[test]
    fn a_partition_without_a_leader_is_given_up_when_nobody_reads_it() {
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
    fn a_change_during_a_renewal_causes_another() {
        let now = Instant::now();
        let mut schedule = schedule(now);
        schedule.take_due(now);
        schedule.due.insert(PARTITION, now);
        schedule.finish_renewal(PARTITION, true, false, now);
        assert_eq!(schedule.take_due(now), [PARTITION]);
    }
}
