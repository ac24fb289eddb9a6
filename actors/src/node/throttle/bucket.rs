//! Rate limiters: a token bucket for a node's share of a hub's limit, and a single-integer GCRA for a device.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use roost_model::throttle::fair_share;
use tokio::time::Instant;

/// Rounds per second. Demand is measured over this many rounds.
pub(super) const ROUNDS: usize = 4;
/// How long back ends may overdraw after a device or job has used the bucket.
const PRIORITY_PERIOD: Duration = Duration::from_secs(2);
const NANOS_PER_SECOND: u64 = 1_000_000_000;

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
    /// Tokens a second.
    pub(super) rate: f64,
    depth: f64,
    pub(super) tokens: f64,
    refilled_at: Instant,
    /// When a device or job last asked for tokens.
    pub(super) contended_at: Option<Instant>,
    /// The number of operations requested in the current round.
    asked: u32,
    rounds: [u32; ROUNDS],
}

/// The time up to which a device has used up its rate (GCRA), in nanoseconds since the node's start.
#[derive(Debug, Default)]
pub(crate) struct DeviceRate(AtomicU64);

impl Bucket {
    pub(super) fn new(limit: Limit, nodes: usize, now: Instant) -> Bucket {
        let whole = limit.value as f64;
        Bucket {
            limit,
            rate: whole / nodes.max(1) as f64,
            depth: whole,
            tokens: whole,
            refilled_at: now,
            contended_at: None,
            asked: 0,
            rounds: [0; ROUNDS],
        }
    }

    pub(super) fn ask(&mut self, count: u32) {
        self.asked = self.asked.saturating_add(count);
    }

    /// The operations that were asked for in the last second.
    pub(super) fn demand(&self) -> u64 {
        self.rounds.iter().copied().map(u64::from).sum()
    }

    /// Takes `count` tokens if at least one is available. A batch may make the balance negative.
    pub(super) fn take(&mut self, count: u32, now: Instant) -> bool {
        self.refill(now);
        let has_one = self.tokens >= 1.0;
        if has_one {
            self.tokens -= f64::from(count);
        }
        has_one
    }

    /// Lets a back end borrow up to one second of the limit while devices or jobs compete with it. They get no tokens
    /// until the debt is repaid, so the rate holds.
    pub(super) fn overdraw(&mut self, count: u32, now: Instant) -> bool {
        self.contended_at
            .is_some_and(|at| now < at + PRIORITY_PERIOD)
            && self.borrow_tokens(count, now)
    }

    /// Takes tokens unless the debt would exceed one second of the limit.
    pub(super) fn borrow_tokens(&mut self, count: u32, now: Instant) -> bool {
        self.refill(now);
        let fits = self.tokens + self.limit.value as f64 >= f64::from(count);
        if fits {
            self.tokens -= f64::from(count);
        }
        fits
    }

    /// The seconds until there is a token, at the present rate.
    pub(super) fn shortfall(&self) -> f64 {
        (1.0 - self.tokens) / self.rate
    }

    fn refill(&mut self, now: Instant) {
        let passed = now
            .saturating_duration_since(self.refilled_at)
            .as_secs_f64();
        self.tokens = (self.tokens + passed * self.rate).min(self.depth);
        self.refilled_at = self.refilled_at.max(now);
    }

    /// Ends a round: recomputes the share from the other nodes' demand, and returns this node's demand. Blocked callers
    /// hide their true demand, so it is assumed to exceed the limit.
    pub(super) fn end_round(&mut self, others: &[f64], has_waiters: bool, now: Instant) -> u32 {
        self.refill(now);
        let earlier = self.demand() as f64;
        self.rounds.rotate_left(1);
        self.rounds[ROUNDS - 1] = std::mem::take(&mut self.asked);
        let whole = self.limit.value as f64;
        let asked = self.demand() as f64;
        let own = if has_waiters {
            asked.max(whole + 1.0)
        } else {
            asked
        };
        self.rate = fair_share(whole, own, others);
        // The other reports are up to a round old. Using this round's demand would count load that just moved here
        // twice.
        let settled = if has_waiters { own } else { own.min(earlier) };
        self.depth = if settled + others.iter().sum::<f64>() > whole {
            (self.rate / ROUNDS as f64).max(1.0)
        } else {
            whole
        };
        own as u32
    }
}

impl DeviceRate {
    /// Consumes `count` operations at `per_second`, with a burst of one second. The error is the time to wait.
    pub(crate) fn take(&self, count: u32, per_second: u64, now: Duration) -> Result<(), Duration> {
        let interval = NANOS_PER_SECOND / per_second.max(1);
        let now = now.as_nanos() as u64;
        let latest = now + NANOS_PER_SECOND - interval;
        let next =
            |used: u64| (used <= latest).then(|| used.max(now) + interval * u64::from(count));
        let taken = self
            .0
            .fetch_update(Ordering::Relaxed, Ordering::Relaxed, next);
        taken
            .map(drop)
            .map_err(|used| Duration::from_nanos(used - latest))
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
                    bucket.ask(1);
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
    fn above_the_limit_the_limit_is_admitted_two_seconds_after_a_shift_or_a_death() {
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
    fn a_polling_device_gets_only_what_back_ends_leave() {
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

    #[test]
    fn a_device_has_a_burst_of_one_second_and_then_its_rate() {
        let rate = DeviceRate::default();
        let now = Duration::from_secs(5);
        assert_eq!(
            (0..20).filter(|_| rate.take(1, 10, now).is_ok()).count(),
            10
        );
        assert_eq!(rate.take(1, 10, now), Err(Duration::from_millis(100)));
        assert_eq!(rate.take(1, 10, now + Duration::from_millis(100)), Ok(()));
    }
}
