//! The token bucket that limits a reader's entries per second.

use std::num::NonZeroU32;

use tokio::time::Instant;

#[derive(Debug)]
pub(super) struct Rate {
    per_second: f64,
    tokens: f64,
    refilled_at: Instant,
}

impl Rate {
    pub(super) fn new(per_second: NonZeroU32) -> Self {
        let per_second = f64::from(per_second.get());
        Rate {
            per_second,
            tokens: per_second,
            refilled_at: Instant::now(),
        }
    }

    /// Adds tokens for the initial entries that the reader requested explicitly.
    pub(super) fn grant(&mut self, entries: usize) {
        self.tokens += entries as f64;
    }

    /// Adds tokens for the elapsed time. Returns how many entries may stay buffered: at least one second's worth.
    pub(super) fn refill(&mut self) -> usize {
        let now = Instant::now();
        let earned = (now - self.refilled_at).as_secs_f64() * self.per_second;
        self.tokens = self.tokens.max((self.tokens + earned).min(self.per_second));
        self.refilled_at = now;
        self.tokens.max(self.per_second) as usize
    }

    pub(super) fn has_token(&self) -> bool {
        self.tokens >= 1.0
    }

    pub(super) fn spend(&mut self) {
        self.tokens -= 1.0;
    }
}
