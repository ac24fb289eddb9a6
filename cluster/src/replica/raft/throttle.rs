//! A rate limit shared by all streams that copy a hub to this node. Senders are slowed by flow control.

use std::sync::Arc;
use std::time::Duration;

use roost_model::Gcra;
use tokio::time::{Instant, sleep_until};

/// A shared rate limiter. Cheap to clone.
#[derive(Debug, Clone)]
pub(super) struct Throttle {
    origin: Instant,
    limiter: Arc<Gcra>,
}

impl Default for Throttle {
    fn default() -> Self {
        Self {
            origin: Instant::now(),
            limiter: Arc::default(),
        }
    }
}

impl Throttle {
    /// Waits until `bytes`, which began to arrive at `since`, fit `rate` bytes per second. Idle time allows no burst.
    pub(super) async fn admit(&self, bytes: usize, rate: u64, since: Instant) {
        let cost = Duration::from_secs_f64(bytes as f64 / rate.max(1) as f64);
        sleep_until(self.origin + self.limiter.charge(cost, since - self.origin)).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn streams_share_the_rate_and_idle_time_earns_no_burst() {
        let throttle = Throttle::default();
        let stream = async || {
            for _ in 0..5 {
                throttle.admit(100, 1000, Instant::now()).await;
            }
        };
        for _ in 0..2 {
            let started = Instant::now();
            tokio::join!(stream(), stream());
            assert_eq!(started.elapsed(), Duration::from_secs(1));
            tokio::time::advance(Duration::from_secs(60)).await;
        }
    }
}
