use std::str::FromStr;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

/// How much devices send.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pace {
    /// Messages per second per device.
    Rate(u32),
    /// Half of what all devices together get acknowledged when each sends one message after the other, which is
    /// measured first.
    HalfOfPeak,
}

impl FromStr for Pace {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "half-peak" => Ok(Self::HalfOfPeak),
            rate => match rate.parse() {
                Ok(rate) if rate > 0 => Ok(Self::Rate(rate)),
                _ => Err("write a number from 1, or half-peak".to_owned()),
            },
        }
    }
}

/// When a device sends its next message. The time between two can change at any moment.
#[derive(Debug)]
pub(super) struct Turns {
    pause: watch::Receiver<Duration>,
    next: Instant,
}

impl Turns {
    pub(super) fn new(pause: watch::Receiver<Duration>) -> Self {
        Self {
            pause,
            next: Instant::now(),
        }
    }

    /// Returns the in-flight limit: `most`, or 1 while the peak is measured. Batched messages are much cheaper, so they
    /// would overstate the peak for the paced load that follows.
    pub(super) fn window(&self, most: usize) -> usize {
        if self.pause.borrow().is_zero() {
            most.min(1)
        } else {
            most
        }
    }

    /// When the next turn is.
    pub(super) fn due(&self) -> Instant {
        self.next
    }

    /// Makes the next send due immediately.
    pub(super) fn hurry(&mut self) {
        self.next = Instant::now();
    }

    /// Waits for the next turn. Turns that were missed are not made up for.
    pub(super) async fn next(&mut self) {
        sleep_until(self.next).await;
        let pause = *self.pause.borrow();
        self.next = (self.next + pause).max(Instant::now());
    }
}
