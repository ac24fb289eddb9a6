use std::str::FromStr;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

/// The rate at which devices send messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pace {
    /// Messages per second per device.
    Rate(u32),
    /// Half of the peak throughput, which is measured first with one message in flight per device.
    HalfOfPeak,
}

impl FromStr for Pace {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "half-peak" => Ok(Self::HalfOfPeak),
            rate => match rate.parse() {
                Ok(rate) if rate > 0 => Ok(Self::Rate(rate)),
                _ => Err("expected a positive integer or `half-peak`".to_owned()),
            },
        }
    }
}

/// Paces a device's messages. The interval can change at any time.
#[derive(Debug)]
pub(super) struct Ticker {
    pause: watch::Receiver<Duration>,
    next: Instant,
}

impl Ticker {
    pub(super) fn new(pause: watch::Receiver<Duration>) -> Self {
        Self {
            pause,
            next: Instant::now(),
        }
    }

    /// Returns the in-flight limit: `limit`, or 1 while the peak is measured. Batched messages are much cheaper, so
    /// they would overstate the peak for the paced load that follows.
    pub(super) fn window(&self, limit: usize) -> usize {
        if self.pause.borrow().is_zero() {
            limit.min(1)
        } else {
            limit
        }
    }

    /// Returns the time of the next tick.
    pub(super) fn due(&self) -> Instant {
        self.next
    }

    /// Makes the next send due immediately.
    pub(super) fn reset(&mut self) {
        self.next = Instant::now();
    }

    /// Waits for the next tick, skipping missed ticks.
    pub(super) async fn next(&mut self) {
        sleep_until(self.next).await;
        let pause = *self.pause.borrow();
        self.next = (self.next + pause).max(Instant::now());
    }
}
