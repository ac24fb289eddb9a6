//! A node's share of a hub's rate limit.

use std::time::Duration;

use roost_model::TokenBucket;
use roost_model::throttle::fair_share;
use tokio::time::Instant;

/// The number of rounds per second. In each round the nodes exchange their demand, which is measured over this many
/// rounds.
pub(super) const ROUNDS: usize = 4;
/// How long back ends may borrow tokens after a device or job has used the bucket.
const PRIORITY_PERIOD: Duration = Duration::from_secs(2);

/// A limit, and whether it is enforced or only counted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Limit {
    pub(super) value: u64,
    pub(super) is_enforced: bool,
}

/// A node's share of a limit.
///
/// Its capacity is one second of the *whole* limit, so that load moving to this node is not refused while the shares
/// adjust. When demand exceeds the limit, the capacity is one round of its share, so that bursts cannot add to the
/// limit.
#[derive(Debug)]
pub(super) struct Bucket {
    pub(super) limit: Limit,
    pub(super) share: TokenBucket,
    /// When a device or job last asked for tokens.
    pub(super) contended_at: Option<Instant>,
    /// The number of operations requested in the current round.
    requested: u32,
    rounds: [u32; ROUNDS],
}

impl Bucket {
    pub(super) fn new(limit: Limit, nodes: usize, now: Instant) -> Bucket {
        let total_rate = limit.value as f64;
        Bucket {
            limit,
            share: TokenBucket::new(total_rate / nodes.max(1) as f64, total_rate, now.into_std()),
            contended_at: None,
            requested: 0,
            rounds: [0; ROUNDS],
        }
    }

    pub(super) fn record_demand(&mut self, count: u32) {
        self.requested = self.requested.saturating_add(count);
    }

    /// Returns the number of operations requested in the last second.
    pub(super) fn demand(&self) -> u64 {
        self.rounds.iter().copied().map(u64::from).sum()
    }

    pub(super) fn take(&mut self, count: u32, now: Instant) -> bool {
        self.share.take(count, now.into_std())
    }

    /// Lets a back end borrow up to one second of the limit while devices or jobs compete with it. Devices and jobs get
    /// no tokens until the debt is repaid, so the rate holds.
    pub(super) fn overdraw(&mut self, count: u32, now: Instant) -> bool {
        self.contended_at
            .is_some_and(|at| now < at + PRIORITY_PERIOD)
            && self.borrow_tokens(count, now)
    }

    /// Takes tokens unless the debt would exceed one second of the limit.
    pub(super) fn borrow_tokens(&mut self, count: u32, now: Instant) -> bool {
        let minimum = f64::from(count) - self.limit.value as f64;
        self.share.take_if_at_least(minimum, count, now.into_std())
    }

    /// The seconds until there is a token, at the present rate.
    pub(super) fn seconds_until_token(&self) -> f64 {
        (1.0 - self.share.tokens) / self.share.per_second
    }

    /// Ends a round: recomputes the share from the other nodes' demand, and returns this node's demand. Blocked callers
    /// hide their true demand, so it is assumed to exceed the limit.
    pub(super) fn end_round(&mut self, others: &[f64], has_waiters: bool, now: Instant) -> u32 {
        self.share.refill(now.into_std());
        let earlier = self.demand() as f64;
        self.rounds.rotate_left(1);
        self.rounds[ROUNDS - 1] = std::mem::take(&mut self.requested);
        let total_rate = self.limit.value as f64;
        let requested = self.demand() as f64;
        let own = if has_waiters {
            requested.max(total_rate + 1.0)
        } else {
            requested
        };
        self.share.per_second = fair_share(total_rate, own, others);
        // The other reports are up to a round old. Using this round's demand would count load that just moved here
        // twice.
        let settled = if has_waiters { own } else { own.min(earlier) };
        self.share.capacity = if settled + others.iter().sum::<f64>() > total_rate {
            (self.share.per_second / ROUNDS as f64).max(1.0)
        } else {
            total_rate
        };
        own as u32
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the operations admitted per second when three nodes get each phase's rates for 4 s. `None` is a dead
    /// node.
    fn admitted(phases: &[[Option<u32>; 3]]) -> Vec<u32> {
        let start = Instant::now();
        let limit = Limit {
            value: 1000,
            is_enforced: true,
        };
        let mut buckets = [0; 3].map(|_| Bucket::new(limit, 3, start));
        let mut seconds = vec![0; 4 * phases.len()];
        let mut demands = [0.0; 3];
        for step in 0..400 * phases.len() {
            let offered = phases[step / 400];
            let now = start + Duration::from_millis(10 * step as u64);
            for (node, bucket) in buckets.iter_mut().enumerate() {
                for _ in 0..offered[node].unwrap_or(0) / 100 {
                    bucket.record_demand(1);
                    seconds[step / 100] += u32::from(bucket.take(1, now));
                }
                if step % 25 == 24 {
                    let others = (0..3).filter(|other| *other != node && offered[*other].is_some());
                    let others = Vec::from_iter(others.map(|other| demands[other]));
                    demands[node] = bucket.end_round(&others, false, now).into();
                }
            }
        }
        seconds
    }

    #[test]
    fn nothing_is_refused_below_the_limit_wherever_the_load_goes() {
        let phases = [
            [Some(900), Some(0), Some(0)],
            [Some(0), Some(900), Some(0)],
            // The first node ends its rounds first, so it has the oldest reports.
            [Some(900), Some(0), Some(0)],
            [Some(300), None, Some(600)],
        ];
        assert_eq!(admitted(&phases), [900; 16]);
    }

    #[test]
    fn overload_converges_to_the_limit_two_seconds_after_a_load_shift_or_node_failure() {
        let phases = [
            [Some(2500), Some(400), Some(100)],
            [Some(0), Some(0), Some(1200)],
            [Some(900), Some(900), None],
        ];
        let seconds = admitted(&phases);
        let mut settled = seconds.chunks(4).flat_map(|phase| &phase[2..]);
        assert!(
            settled.all(|count| (950..=1050).contains(count)),
            "{seconds:?}"
        );
    }

    #[test]
    fn back_ends_have_priority_over_a_polling_device() {
        let start = Instant::now();
        let mut bucket = Bucket::new(
            Limit {
                value: 5,
                is_enforced: true,
            },
            1,
            start,
        );
        let mut polls = 0;
        for step in 0..1000 {
            let now = start + Duration::from_millis(10 * step);
            bucket.contended_at = Some(now);
            polls += u32::from(bucket.take(1, now));
            if step % 25 == 24 {
                assert!(bucket.take(1, now) || bucket.overdraw(1, now));
            }
        }
        assert!((10..=16).contains(&polls), "{polls}");
    }
}
