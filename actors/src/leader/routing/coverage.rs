//! Which instances of an Alertmanager have all open alarms of a partition.

use std::time::Duration;

use roost_model::ETag;
use tokio::time::Instant;

use crate::node::sink::AcceptingSince;

#[derive(Debug, Default)]
pub(super) struct Coverage {
    /// The version of the routing that lists `instances`.
    pub(super) routing: ETag,
    pub(super) instances: Vec<AcceptingSince>,
    /// When the last finished round started.
    last_round: Option<Instant>,
    /// Another partition waits for a round that starts at this time or later.
    pub(super) requested_from: Option<Instant>,
}

impl Coverage {
    pub(super) fn end_round(&mut self, started_at: Instant) {
        self.last_round = Some(started_at);
        self.requested_from.take_if(|from| *from <= started_at);
    }

    /// Returns `instances`, with `None` for those that have yet to accept a whole round.
    pub(super) fn complete_instances(&self) -> Vec<AcceptingSince> {
        let complete = |since: &AcceptingSince| since.filter(|_| *since <= self.last_round);
        self.instances.iter().map(complete).collect()
    }

    /// Returns whether an instance has recovered or restarted since the last finished round started.
    pub(super) fn has_recovered_instance(&self) -> bool {
        self.instances.iter().any(|since| *since > self.last_round)
    }

    /// Returns, for each instance, whether it has accepted a round of at most the given age and all requests since.
    /// Requests a round if the last one is too old.
    pub(super) fn confirm(&mut self, max_ages: &[Option<Duration>], now: Instant) -> Vec<bool> {
        let complete = self.complete_instances();
        let mut confirmed = Vec::new();
        for (index, max_age) in max_ages.iter().enumerate() {
            let from = max_age.and_then(|age| now.checked_sub(age));
            let is_recent = from <= self.last_round;
            if !is_recent {
                self.requested_from = self.requested_from.max(from);
            }
            confirmed.push(is_recent && matches!(complete.get(index), Some(Some(_))));
        }
        confirmed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_round_counts_only_if_it_started_after_the_failures_that_either_partition_saw() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let ages = |seconds| [Some(Duration::from_secs(seconds)); 3];
        let mut coverage = Coverage {
            instances: vec![Some(at(0)), Some(at(11)), None],
            ..Coverage::default()
        };
        coverage.end_round(at(10));
        assert_eq!(coverage.confirm(&ages(20), at(20)), [true, false, false]);
        assert!(coverage.has_recovered_instance());
        assert_eq!(coverage.requested_from, None);

        assert_eq!(coverage.confirm(&ages(5), at(20)), [false; 3]);
        coverage.end_round(at(14));
        assert_eq!(coverage.requested_from, Some(at(15)));
        coverage.end_round(at(21));
        assert_eq!(coverage.confirm(&ages(7), at(22)), [true, true, false]);
        assert_eq!(coverage.requested_from, None);
    }
}
