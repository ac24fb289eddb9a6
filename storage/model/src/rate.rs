//! Rate limiters.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

const NANOS_PER_SECOND: u64 = 1_000_000_000;

/// A token bucket. Call [`refill`](Self::refill) before changing its rate or capacity.
#[derive(Debug)]
pub struct TokenBucket {
    pub per_second: f64,
    pub capacity: f64,
    /// The balance as of the last refill. Negative while in debt.
    pub tokens: f64,
    refilled_at: Instant,
}

/// A lock-free rate limiter (generic cell rate algorithm). Times are measured from an origin that the caller chooses.
#[derive(Debug, Default)]
pub struct Gcra(AtomicU64);

impl TokenBucket {
    /// Returns a full bucket.
    pub fn new(per_second: f64, capacity: f64, now: Instant) -> Self {
        Self {
            per_second,
            capacity,
            tokens: capacity,
            refilled_at: now,
        }
    }

    /// Takes `count` tokens if at least one is available. A batch may make the balance negative.
    pub fn take(&mut self, count: u32, now: Instant) -> bool {
        self.take_if_at_least(1.0, count, now)
    }

    /// Takes `count` tokens if the balance is at least `minimum`.
    pub fn take_if_at_least(&mut self, minimum: f64, count: u32, now: Instant) -> bool {
        self.refill(now);
        let has_enough = self.tokens >= minimum;
        if has_enough {
            self.tokens -= f64::from(count);
        }
        has_enough
    }

    /// Adds tokens for the time since the last refill.
    pub fn refill(&mut self, now: Instant) {
        let elapsed = now.saturating_duration_since(self.refilled_at);
        self.tokens = (self.tokens + elapsed.as_secs_f64() * self.per_second).min(self.capacity);
        self.refilled_at += elapsed;
    }
}

impl Gcra {
    /// Consumes `count` operations at `per_second`, with a burst of one second.
    ///
    /// # Errors
    /// Returns the time to wait if the rate is exceeded.
    #[inline]
    pub fn take(&self, count: u32, per_second: u64, now: Duration) -> Result<(), Duration> {
        let interval = NANOS_PER_SECOND / per_second.max(1);
        let now = now.as_nanos() as u64;
        let latest = now + NANOS_PER_SECOND - interval;
        let next =
            |used: u64| (used <= latest).then(|| used.max(now) + interval * u64::from(count));
        let taken = self
            .0
            .try_update(Ordering::Relaxed, Ordering::Relaxed, next);
        taken
            .map(drop)
            .map_err(|used| Duration::from_nanos(used - latest))
    }

    /// Advances [`due`](Self::due) by `cost`, even if the rate is exceeded, and returns the new value. Idle time earns
    /// no credit.
    pub fn charge(&self, cost: Duration, now: Duration) -> Duration {
        self.0.fetch_max(now.as_nanos() as u64, Ordering::Relaxed);
        Duration::from_nanos(self.0.fetch_add(cost.as_nanos() as u64, Ordering::Relaxed)) + cost
    }

    /// Returns the time at which everything consumed so far is within the rate.
    pub fn due(&self) -> Duration {
        Duration::from_nanos(self.0.load(Ordering::Relaxed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gcra_allows_a_burst_of_one_second_and_then_its_rate() {
        let rate = Gcra::default();
        let now = Duration::from_secs(5);
        assert_eq!(
            (0..20).filter(|_| rate.take(1, 10, now).is_ok()).count(),
            10
        );
        assert_eq!(rate.take(1, 10, now), Err(Duration::from_millis(100)));
        assert_eq!(rate.take(1, 10, now + Duration::from_millis(100)), Ok(()));
    }
}
