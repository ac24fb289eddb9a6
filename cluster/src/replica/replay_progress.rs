//! Tracks a standby's replay by the monotonic clock, so that the lag is right even if the sites' clocks differ.

use std::collections::BTreeMap;
use std::time::Duration;

use bincode::{Decode, Encode};
use roost_model::{PartitionId, Timestamp};
use tokio::time::Instant;

/// Why replay fails, by partition.
pub(crate) type Failures = BTreeMap<PartitionId, String>;

/// What a node knows about the replay of one copy in one epoch.
#[derive(Debug, Default)]
pub(crate) struct ReplayProgress {
    pub(crate) pair: u128,
    pub(crate) epoch: u64,
    pub(crate) reads: BTreeMap<PartitionId, CompleteRead<Instant>>,
    /// The newest replicated time that this node has seen, and since when.
    seen: BTreeMap<PartitionId, (Timestamp, Instant)>,
    pub(crate) failures: Failures,
    pub(crate) has_handed_over: bool,
}

/// The last replayed read that reached the end of the primary's log. Nodes send each other its instants as ages.
#[derive(Debug, Clone, Copy, Encode, Decode)]
pub(crate) struct CompleteRead<T> {
    pub(crate) began: T,
    pub(crate) replayed: T,
    pub(crate) replicated_at: Timestamp,
}

impl ReplayProgress {
    pub(crate) fn new(pair: u128, epoch: u64) -> Self {
        Self {
            pair,
            epoch,
            ..Self::default()
        }
    }

    pub(crate) fn add_read(&mut self, partition: PartitionId, read: CompleteRead<Instant>) {
        let known = self.reads.entry(partition).or_insert(read);
        if (read.replicated_at, read.began) > (known.replicated_at, known.began) {
            *known = read;
        }
    }

    /// Returns the age of `replicated_at`, within the bounds that the monotonic clock gives.
    pub(crate) fn lag(
        &mut self,
        partition: PartitionId,
        replicated_at: Timestamp,
        now: Timestamp,
    ) -> Duration {
        let current = (replicated_at, Instant::now());
        let (newest, seen_at) = self.seen.entry(partition).or_insert(current);
        if replicated_at > *newest {
            (*newest, *seen_at) = current;
        }
        let read = self.reads.get(&partition);
        let advanced_at = match read {
            Some(read) if read.replicated_at >= replicated_at => read.replayed,
            _ => *seen_at,
        };
        let at_most = read.map_or(Duration::MAX, |read| read.began.elapsed());
        let at_least = now.since(replicated_at).max(advanced_at.elapsed());
        at_least.min(at_most)
    }
}

impl<T> CompleteRead<T> {
    pub(crate) fn convert<U>(self, convert: impl Fn(T) -> Option<U>) -> Option<CompleteRead<U>> {
        Some(CompleteRead {
            began: convert(self.began)?,
            replayed: convert(self.replayed)?,
            replicated_at: self.replicated_at,
        })
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    /// Takes and returns seconds.
    fn lag_of(progress: &mut ReplayProgress, replicated_at: u64, now: u64) -> u64 {
        let [replicated_at, now] = [replicated_at, now].map(Timestamp::from_secs);
        progress.lag(PartitionId(0), replicated_at, now).as_secs()
    }

    #[tokio::test(start_paused = true)]
    async fn a_clock_that_is_behind_or_ahead_does_not_distort_the_lag() {
        for (now, expected) in [(1001, 1), (400, 0), (1600, 2)] {
            let mut progress = ReplayProgress::default();
            let began = Instant::now();
            advance(Duration::from_secs(2)).await;
            let read = CompleteRead {
                began,
                replayed: Instant::now(),
                replicated_at: Timestamp::from_secs(1000),
            };
            progress.add_read(PartitionId(0), read);
            assert_eq!(lag_of(&mut progress, 1000, now), expected);
            advance(Duration::from_secs(45)).await;
            assert_eq!(lag_of(&mut progress, 1000, now + 45), expected + 45);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn without_a_leaders_record_the_lag_grows_until_the_replicated_time_advances() {
        let mut progress = ReplayProgress::default();
        assert_eq!(lag_of(&mut progress, 1000, 400), 0);
        advance(Duration::from_secs(45)).await;
        assert_eq!(lag_of(&mut progress, 1000, 445), 45);
        assert_eq!(lag_of(&mut progress, 1045, 445), 0);
    }
}
